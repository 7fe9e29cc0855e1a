// Proves that the list of backups waits for a peer that is slow, and not for one that is gone.
import { expect, it } from 'vitest'
import { Sources } from '../../../src/agent/features/backups/sources.ts'
import { BackupSite } from '../../support/backup-site.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

it.each([
  ['alive', 20_000, 20_000],
  ['alive', 600_000, 45_000],
  ['suspect', 20_000, 6_000],
])('a peer that is %s and needs %i ms gets %i', async (liveness, neededMs, givenMs) => {
  await using site = new BackupSite({ nodes: 1, servers: 1 })
  await site.pass()
  await site.pass(60_000)
  const [peer, time] = [site.node(0), new VirtualTime()]
  const members = [{ liveness, record: { nodeId: peer.id, specKeys: peer.specKeys } }]
  const fetch = async (_: string, chunk: string, signal: AbortSignal): Promise<unknown> => {
    await time.sleep(neededMs, signal)
    endedAt = time.now()
    return peer.serve(chunk)
  }
  let endedAt = 0
  const listing = new Sources({
    time,
    crypto: peer.crypto,
    connected: () => [peer.id],
    holdings: { own: [] },
    chunks: { fetch },
    view: () => ({ membership: { members }, chain: { headers: [] } }),
  } as never).list()
  await time.pass(givenMs)
  expect(endedAt).toBe(givenMs)
  expect(await listing).toHaveLength(neededMs === givenMs ? 1 : 0)
})
