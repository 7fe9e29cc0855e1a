import type { Effect } from '../../../src/core/effect.ts'
import type { Voucher } from '../../../src/core/model/access.ts'
import type { Crypto } from '../../../src/core/model/crypto.ts'
import { admitClaim, voucherClaim, writeTicket } from '../../../src/core/model/access.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import { defaultTimers } from '../../../src/core/model/spec.ts'
import type { Statement } from '../../../src/core/model/statement.ts'
import type { NodeInit } from '../../../src/core/node/node-view.ts'
import { networkId, VirtualCluster, virtualCrypto, virtualId } from '../../support/virtual-cluster.ts'

// A virtual site with an operator, for the tests of who belongs to a cluster.

const timers = { ...defaultTimers, deadAfterMs: 20_000, bootGraceMs: 5_000, promoteAfterMs: 5_000 }
export const operatorKey: string = 'f0'.repeat(32)
export const operator: Crypto = virtualCrypto(operatorKey)

/** A voucher for so many machines, and the function that makes a pass of it, as the site's file does. */
export function voucherFor(
  machines: number,
  serial = 1_000,
  until = 1_000_000,
): (index: number) => Readonly<Record<string, string>> {
  const key = serial.toString(16).padStart(64, 'a')
  const claim = { key, machines, until, serial }
  const signature = operator.sign('muster/order/1', voucherClaim(networkId, claim))
  const voucher: Voucher = { ...claim, signature }
  return (index: number): Readonly<Record<string, string>> => {
    const nodeId = virtualId(index)
    const own = virtualCrypto(key).sign('muster/order/1', admitClaim(networkId, { nodeId, serial }))
    return writeTicket({ pass: { nodeId, serial, signer: key, signature: own }, voucher })
  }
}

/** A site in which these hosts are off at first. */
export function site(
  count: number,
  init: (index: number) => Partial<NodeInit>,
  expected = 3,
  off: readonly number[] = [],
): VirtualCluster {
  const bootstrap = { mode: 'expect', expect: expected } as const
  const startAt = (index: number): number => (off.includes(index) ? Number.POSITIVE_INFINITY : 0)
  return new VirtualCluster({ count, bootstrap, spec: { timers }, operatorKey, init, startAt })
}

export function planOf(cluster: VirtualCluster, index = 0): ClusterPlan | undefined {
  return cluster.hosts[index]?.node?.view().chain.newest?.plan
}

export function members(cluster: VirtualCluster, index = 0): readonly number[] {
  const ids = planOf(cluster, index)?.body.assignments.map(({ nodeId }) => nodeId) ?? []
  return cluster.hosts.filter(({ id }) => ids.includes(id)).map((host) => host.index)
}

export function isActiveOn(cluster: VirtualCluster, ...indices: readonly number[]): boolean {
  return indices.every((index) => planOf(cluster, index)?.header.phase === 'active')
}

type Wish = Partial<Statement> & { readonly kind: Statement['kind'] }

/** Gives an order on one host and returns its answer. */
export function order(
  cluster: VirtualCluster,
  on: number,
  wish: Wish,
  more: object = {},
  signer: string = operatorKey,
): unknown {
  const header = planOf(cluster, on)?.header
  const about = header === undefined ? {} : { epoch: header.epoch, clusterId: header.clusterId }
  const statement = { networkId, ...(wish.kind === 'admit' ? {} : about), ...wish } as Statement
  const signed = {
    statement,
    signer,
    signature: virtualCrypto(signer).sign('muster/order/1', statement),
  }
  const effects: Effect[] = []
  cluster.onEffect = (host, effect) => void (host.index === on && effects.push(effect))
  const request = { kind: 'order', signed, ...more } as const
  cluster.tell(on, { kind: 'request', requestId: 1, request })
  cluster.onEffect = undefined
  return effects.find((effect) => effect.kind === 'answer')?.answer
}
