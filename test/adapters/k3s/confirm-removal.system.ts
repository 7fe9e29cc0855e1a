// Proves that a member gets its tombstone only when etcd no longer has it: the k3s double with real etcd processes.
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { confirmRemoval } from '../../../src/adapters/k3s/confirm-removal.ts'
import { EtcdGateway } from '../../../src/adapters/k3s/etcd-gateway.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { tokenPath } from '../../../src/core/k3s/files.ts'
import {
  agentPassword,
  missingTools,
  password,
  Site,
  until,
} from '../../../simulations/k3s-contract/harness.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { timeFactor } from '../../support/time-factor.ts'

const can = missingTools === ''
const longMs = 120_000 * timeFactor

it.skipIf(!can)(
  `a tombstone follows what a majority of etcd says${can ? '' : ` (NOT RUN: ${missingTools} missing)`}`,
  { timeout: longMs },
  async () => {
    await using site = new Site()
    reapAfterThisProcess(site.directory)
    const flags = ['--token', password, '--agent-token', agentPassword]
    const [first, other] = [site.host('a'), site.host('b')]
    first.start('server', '--cluster-init', ...flags)
    await first.ready()
    other.start('server', '--server', first.url, ...flags)
    await first.voters(2)
    await other.ready()

    const root = join(site.directory, 'muster')
    const layout = {
      ...layoutUnder(root),
      tls: join(other.data, 'server/tls'),
      tombstone: join(other.data, 'server/db/etcd/tombstone'),
    }
    mkdirSync(dirname(join(root, tokenPath)), { recursive: true })
    writeFileSync(join(root, tokenPath), `K10${'0'.repeat(64)}::server:${password}\n`)
    const etcd = new EtcdGateway({ ...layout, tls: join(first.data, 'server/tls') }, first.address)
    const { id } = (await etcd.members())?.find(({ address }) => address === other.address) ?? { id: '' }
    const nobody = '127.99.99.99'
    expect(await confirmRemoval(layout, id, [nobody, first.address])).toBeUndefined()
    expect(existsSync(layout.tombstone)).toBe(false)

    await until('it is removed', async () => (await etcd.remove(id)) === undefined)
    await until(
      'k3s has noticed',
      () => existsSync(layout.tombstone),
      () => other.output,
    )
    rmSync(layout.tombstone)
    expect(await confirmRemoval(layout, id, [nobody])).toContain(nobody)
    expect(existsSync(layout.tombstone)).toBe(false)
    expect(await confirmRemoval(layout, id, [nobody, first.address])).toBeUndefined()
    expect(existsSync(layout.tombstone)).toBe(true)
  },
)
