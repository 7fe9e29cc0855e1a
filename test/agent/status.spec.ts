// Proves that a machine that does not vote for a charter says what to do and for whom it waits, and that one whose k3s
// has halted says why and how to fix that.
import { describe, expect, it } from 'vitest'
import { nodeStatus } from '../../src/agent/status.ts'
import type { BootstrapSetting } from '../../src/core/model/spec.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import { why } from '../../src/core/status/why.ts'
import { VirtualCluster, virtualId } from '../support/virtual-cluster.ts'

const around = {
  bootstrapInToken: false,
  storeFailure: undefined,
  nextCallInMs: undefined,
}

describe('a machine that does not vote for a charter', () => {
  it.each<readonly [string, number, BootstrapSetting, string, string]>([
    [
      'is not listed',
      1,
      { mode: 'voters', voters: [virtualId(7), virtualId(8), virtualId(9)] },
      'founders',
      'Chartered: This node is not in the list of voters. No action needed: this node joins once the nodes in `bootstrap.voters` have bootstrapped the cluster.',
    ],
    [
      'knows too many others',
      4,
      { mode: 'tolerate', expect: 3, tolerate: 1, slack: 0 },
      'operator',
      'The number is part of the token: create a new one with `muster token new --expect N --operator-key FILE`',
    ],
  ])('because it %s', (_name, count, bootstrap, awaited, hint) => {
    const cluster = new VirtualCluster({ count, bootstrap, bootstrapDelayMs: 60_000 })
    cluster.run(5_000)
    const inToken = { ...around, bootstrapInToken: true }
    const status = nodeStatus(cluster.view(0), inToken, new ConditionLog())
    expect(status.waiting).toMatchObject([{ for: awaited }])
    expect(why(status, cluster.now).join('\n')).toContain(hint)
  })
})

it('a machine that cannot write waits for its disk before all else, and is not ready', () => {
  const cluster = new VirtualCluster({ count: 1 })
  expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
  const view = cluster.view(0)
  const log = new ConditionLog()
  expect(nodeStatus(view, around, log)).toMatchObject({ ready: true, waiting: [] })
  const full = { ...around, storeFailure: 'no space is left' }
  const later = { ...view, now: view.now + 1_000 }
  nodeStatus(later, full, log)
  const status = nodeStatus({ ...view, now: view.now + 9_000 }, full, log)
  expect(status.ready).toBe(false)
  expect(status.waiting[0]).toMatchObject({ for: 'disk', since: later.now })
})

describe('a machine whose k3s has halted', () => {
  it('says why and what to do, and is not ready, whatever runs there', () => {
    const cluster = new VirtualCluster({ count: 3 })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    cluster.kill(0)
    // Without the record the data on the disk are somebody else's.
    cluster.hosts[0]!.disk.delete('k3s')
    cluster.start(0)
    cluster.run(60_000)
    const view = cluster.view(0)
    const status = nodeStatus(view, around, new ConditionLog())
    expect(status.waiting.at(-1)).toMatchObject({
      for: 'k3s',
      message: expect.stringContaining('it has halted'),
    })
    expect(why(status, view.now)).toContain(
      'K3sReady: k3s has halted: this machine has k3s data that is not from this cluster. Back up what you need from /var/lib/rancher/k3s, then move the directory away.',
    )
    const running = { ...view, k3sObservation: { ...view.k3sObservation!, ready: true } }
    expect(nodeStatus(running, around, new ConditionLog()).ready).toBe(false)
  })

  it('is told once that there is none to run', () => {
    const cluster = new VirtualCluster({ count: 1 })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    const observation = { ...cluster.view(0).k3sObservation!, installed: false, ready: false }
    cluster.tell(0, {
      kind: 'k3s-observed',
      observation,
      generation: cluster.view(0).chain.newest!.plan.header.generation,
    })
    const view = cluster.view(0)
    expect(view.k3s?.condition.reason).toBe('K3sMissing')
    const lines = why(nodeStatus(view, around, new ConditionLog()), view.now)
    expect(lines.filter((line) => line.startsWith('K3s'))).toEqual([
      expect.stringMatching(/^K3sInstalled: This machine has no working k3s/),
    ])
  })
})
