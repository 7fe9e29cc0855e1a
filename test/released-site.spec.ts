// Proves that the sites and backups of earlier releases open whole. Each wrote its files in test/fixtures, in a lab or a
// sequence, after `operator add` and `token rotate`: the server's state, a backup, the added key (which opens nothing
// else), and the output of `backup verify`.
import { chmodSync, cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { factsOf } from '../simulations/world/hardware.ts'
import { BackupStore } from '../src/adapters/backups/store.ts'
import { createCrypto } from '../src/adapters/crypto.ts'
import { identityFromSeed } from '../src/adapters/crypto/identity.ts'
import { openState } from '../src/adapters/store/open-state.ts'
import { verifyingCrypto } from '../src/components/backup-reading.ts'
import { decodeTree } from '../src/core/model/codec.ts'
import { certifiedPlanCodec } from '../src/core/model/wire.ts'
import { ClusterNode } from '../src/core/node.ts'
import { judgeAlone } from '../src/core/planner/judge.ts'
import { muster } from './cli/fake-agent.ts'

const unknown = { productUuid: '', macs: [], diskSerial: '' }

describe.each([
  {
    release: '0-3-0',
    level: 3,
    nodes: 3,
    setting: 'control_plane: 1',
    birth: { ...unknown, machineId: '58a08b791e83fb1c7f3315bc27dd8659' },
  },
  {
    release: '0-4-0',
    level: 4,
    nodes: 2,
    setting: 'directory: /mnt/share',
    birth: {
      productUuid: '309565612258b2234d6102c5a21d4715',
      macs: ['15df50fa0259'],
      machineId: 'b9ca973c989936c26e8d6cacfaa570af',
      diskSerial: 'm2',
    },
  },
])('$release', ({ release, level, nodes, setting, birth }) => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-released-'))
  afterAll(() => rmSync(directory, { recursive: true }))
  cpSync(new URL(`fixtures/site-${release}`, import.meta.url), directory, { recursive: true })
  const [backup, key, state] = [
    join(directory, 'backup.age'),
    join(directory, 'operator-key.txt'),
    join(directory, 'state'),
  ]
  chmodSync(key, 0o600)
  chmodSync(state, 0o700)
  const report = JSON.parse(readFileSync(join(directory, 'report.json'), 'utf8')) as Record<
    'id' | 'signer' | 'clusterId',
    string
  >

  it('starts the core of today with the state of a server, and proves its settings', async () => {
    const opened = await openState({ directory: state, birth, createSeed: () => new Uint8Array(32) })
    const stored = await opened.store.load()
    await opened.store.close()
    expect(opened).toMatchObject({ created: false, loss: undefined, repairs: [] })
    const identity = identityFromSeed(opened.seed)
    expect(identity.nodeId).toBe(report.signer)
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
      header: { clusterId: report.clusterId, level, phase: 'active', generation: stored.chain.length - 1 },
      body: {
        assignments: { length: nodes },
        access: { operators: { length: 2 }, secret: expect.stringMatching(/./) },
      },
    })
  })

  it('verifies a backup as that release did, and prints its configuration', async () => {
    const verified = await muster(['backup', 'verify', backup, '--key', key, '-o', 'json'])
    expect(verified).toMatchObject({ code: 0 })
    expect(JSON.parse(verified.stdout)).toMatchObject(report)
    expect((await muster(['backup', 'config', backup, '--key', key])).stdout).toContain(setting)
  })

  it('keeps a backup that a node holds', async () => {
    const held = join(directory, 'backups')
    cpSync(backup, join(held, `${report.id}.age`))
    const store = new BackupStore({ directory: held, crypto: verifyingCrypto(), onLost: () => undefined })
    await store.load()
    expect(store.all).toMatchObject([{ id: report.id }])
  })
})
