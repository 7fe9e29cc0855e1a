// Real hosts in one process, for the tests of the exchange of chunks.
import { setTimeout as pause } from 'node:timers/promises'
import { createNetwork } from '../../../src/adapters/libp2p/index.ts'
import { defaultLimits } from '../../../src/adapters/libp2p/settings.ts'
import { secretNamed } from '../../support/ports/network-suite.ts'
import { keysOf } from './keys.ts'

const quiet = { debug: () => undefined, info: () => undefined, warn: () => undefined }
export type RealNetwork = Awaited<ReturnType<typeof createNetwork>>

/** Starts hosts, and waits until each is connected with all others. */
export async function startSite(
  count: number,
  strangers: number,
  chunks: Partial<typeof defaultLimits.chunks>,
  spareAfterMs = defaultLimits.spareAfterMs,
): Promise<readonly RealNetwork[]> {
  const networks: RealNetwork[] = []
  for (let node = 0; node < count; node++) {
    networks.push(
      await createNetwork(
        { logger: quiet },
        {
          identitySeed: new Uint8Array(32).fill(node + 1),
          secrets: [secretNamed('one')],
          keysOf: (secret) => keysOf(secret),
          listenPort: 0,
          staticPeers: [],
          remembered: [],
          discovery: { mdns: false, beacon: true, dht: false },
          protocolVersion: 1,
          limits: { spareAfterMs, chunks: { ...defaultLimits.chunks, ...chunks } },
        },
      ),
    )
  }
  const members = networks.slice(0, count - strangers).map(({ self }) => self)
  for (const network of networks) {
    await network.start(() => undefined)
    network.setDoor({ banned: [], members: members.toSorted() })
  }
  while (networks.some((network) => network.peers().filter((peer) => peer.connected).length < count - 1))
    await pause(50)
  return networks
}
