// Proves that the state of a server and the backups of every release open whole. 0.1.0 has its own spec.
import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { factsOf } from '../../simulations/world/hardware.ts'
import { BackupStore } from '../../src/adapters/backups/store.ts'
import { createCrypto } from '../../src/adapters/crypto.ts'
import { identityFromSeed } from '../../src/adapters/crypto/identity.ts'
import { openState } from '../../src/adapters/store/open-state.ts'
import { verifyingCrypto } from '../../src/components/backup-reading.ts'
import { decodeTree } from '../../src/core/model/codec.ts'
import { certifiedPlanCodec } from '../../src/core/model/wire.ts'
import { ClusterNode } from '../../src/core/node.ts'
import { judgeAlone } from '../../src/core/planner/judge.ts'
import { muster } from '../cli/fake-agent.ts'
import { copyOf, storedJson } from './stored.ts'

const reportOf = (release: string): Record<'id' | 'signer' | 'clusterId', string> =>
  storedJson(release, 'report.json') as never

const inSequence = {
  productUuid: '309565612258b2234d6102c5a21d4715',
  macs: ['15df50fa0259'],
  machineId: 'b9ca973c989936c26e8d6cacfaa570af',
  diskSerial: 'm2',
}
const rotated = { operators: { length: 2 }, secret: expect.stringMatching(/./) }

const servers = [
  {
    release: '0.2.0',
    level: 2,
    birth: { machineId: 'm', productUuid: 'board', macs: ['02:00:00:00:00:01'], diskSerial: 'disk' },
    signer: '12D3KooWB8sCGZCrwr79HtabLAn95qyPQx6RYHXjEbiD6QKou7ww',
    clusterId: '51354917c4d091ba492eba8107bb2c3c',
    body: { assignments: { length: 3 }, access: { operators: { length: 2 }, banned: { length: 1 } } },
  },
  {
    release: '0.3.0',
    level: 3,
    birth: { productUuid: '', macs: [], diskSerial: '', machineId: '58a08b791e83fb1c7f3315bc27dd8659' },
    ...reportOf('0.3.0'),
    body: { assignments: { length: 3 }, access: rotated },
  },
  {
    release: '0.4.0',
    level: 4,
    birth: inSequence,
    ...reportOf('0.4.0'),
    body: { assignments: { length: 2 }, access: rotated },
  },
  {
    release: '0.5.0',
    level: 5,
    birth: inSequence,
    ...reportOf('0.5.0'),
    body: { assignments: { length: 2 }, access: rotated, rollout: { channel: { isDelegated: true } } },
  },
]

it('has a case for the folder of every release', () => {
  const folders = readdirSync(import.meta.dirname).filter((name) => /^\d+\.\d+\.\d+$/.test(name))
  expect(['0.1.0', ...servers.map(({ release }) => release)]).toEqual(folders)
})

describe.each(servers)('a server of $release', ({ release, level, birth, signer, clusterId, body }) => {
  const state = join(copyOf(release), 'state')

  it('starts the core of today, and proves its settings', async () => {
    const opened = await openState({ directory: state, birth, createSeed: () => new Uint8Array(32) })
    const stored = await opened.store.load()
    await opened.store.close()
    expect(opened).toMatchObject({ created: false, loss: undefined, repairs: [] })
    const identity = identityFromSeed(opened.seed)
    expect(identity.nodeId).toBe(signer)
    const crypto = createCrypto({ identity })
    const { plan } = decodeTree(certifiedPlanCodec, stored.values.plan)
    expect(judgeAlone(plan, crypto)).toEqual({ ok: true })
    const node = new ClusterNode({
      self: identity.nodeId,
      crypto,
      stored,
      networkId: plan.header.networkId,
      operatorKey: plan.body.operatorKey,
      spec: plan.body.spec,
      prefix6: 'fd00:1:2:3::/64',
      bootstrap: { mode: 'expect', expect: 2 },
      bootstrapDelayMs: 0,
      facts: factsOf(1, undefined),
      birth: '0'.repeat(64),
      boot: { counter: 2, nonce: '0'.repeat(32) },
      entropy: new Uint8Array(32).fill(1),
      overlay: { device: 'muster0', mtu: 1_400, port: 7_947, publicKey: '0'.repeat(64) },
      now: 0,
      quarantine: undefined,
    })
    expect(node.view().chain.newest?.plan).toMatchObject({
      header: { clusterId, level, phase: 'active', generation: stored.chain.length - 1 },
      body,
    })
  })
})

describe.each([
  { release: '0.3.0', setting: 'control_plane: 1' },
  { release: '0.4.0', setting: 'directory: /mnt/share' },
  { release: '0.5.0', setting: 'directory: /mnt/share' },
])('backups of $release', ({ release, setting }) => {
  const directory = copyOf(release)
  const [backup, key] = [join(directory, 'backup.age'), join(directory, 'operator-key.txt')]
  const report = reportOf(release)

  it('verifies a backup as that release did, and prints its configuration', async () => {
    const verified = await muster(['backup', 'verify', backup, '--operator-key', key, '-o', 'json'])
    expect(verified).toMatchObject({ code: 0 })
    expect(JSON.parse(verified.stdout)).toMatchObject(report)
    expect((await muster(['backup', 'config', backup, '--operator-key', key])).stdout).toContain(setting)
  })

  it('keeps a backup that a node holds', async () => {
    const held = join(directory, 'backups')
    cpSync(backup, join(held, `${report.id}.age`))
    const store = new BackupStore({ directory: held, crypto: verifyingCrypto(), onLost: () => undefined })
    await store.load()
    expect(store.all).toMatchObject([{ id: report.id }])
  })
})
