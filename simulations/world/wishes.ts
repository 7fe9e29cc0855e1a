import type { NodeId } from '../../src/core/model/ids.ts'
import type { BootstrapSetting, ClusterSpec } from '../../src/core/model/spec.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import type { SignedStatement, Statement } from '../../src/core/model/statement.ts'
import type { Plan, Unlike } from '../plan/plan.ts'
import type { MusterVersion } from '../releases/versions.ts'
import { networkId } from './hardware.ts'
import type { Identity } from './identity.ts'
import { makeIdentity } from './identity.ts'

/** The spec in the configuration of this machine. */
export function specOf(plan: Plan, index: number): ClusterSpec {
  const { controlPlane = plan.controlPlane } = unlikenessOf(plan, index) ?? {}
  const { timers } = plan
  const lan = plan.lan && { addresses: `192.0.2.1-192.0.2.${plan.lan}`, prefix: 24, gateway: '', dns: [] }
  return { ...defaultSpec, controlPlane, timers: { ...defaultSpec.timers, ...timers }, ...(lan && { lan }) }
}

/** The bootstrap setting of a plan, with machines by their keys. */
export function bootstrapOf(plan: Plan): BootstrapSetting {
  const { bootstrap } = plan
  if (bootstrap.mode !== 'voters') return bootstrap
  return {
    mode: 'voters',
    voters: bootstrap.voters.map((index) => makeIdentity(plan, index, 0).id).toSorted(),
  }
}

/** How a machine of the plan differs from the others; undefined: it does not. */
export function unlikenessOf({ unlike }: Plan, index: number): Unlike | undefined {
  return unlike?.find(({ node }) => node === index)
}

/** Whether this machine runs as a live system. */
export function isLive(plan: Plan, index: number | undefined): boolean {
  return index !== undefined && unlikenessOf(plan, index)?.live === true
}

/** Whether this machine can found a cluster with the others: it is installed, and its configuration is theirs. */
export function isFounder(plan: Plan, index: number): boolean {
  const { live, expect, controlPlane } = unlikenessOf(plan, index) ?? {}
  return live !== true && expect === undefined && controlPlane === undefined
}

/** An order of the operator, without the fields that are the same in all orders of a cluster. */
export type SignedRequest =
  | { readonly kind: 'spec'; readonly serial: number; readonly spec: ClusterSpec }
  | { readonly kind: 'remove'; readonly subject: NodeId; readonly incarnation: number }

/** The operator's order to found the cluster without these nodes. */
export function signedWithout(
  operator: Identity,
  serial: number,
  without: readonly NodeId[],
): SignedStatement {
  return signedBy(operator, { kind: 'without', networkId, serial, without })
}

/** An order with the signature of this key. */
export function signedBy(operator: Identity, statement: Statement): SignedStatement {
  return { statement, signer: operator.id, signature: operator.crypto.sign('muster/order/1', statement) }
}

/** The version of muster with which a machine starts for the first time. */
export function releaseOf({ previous = [] }: Plan, index: number): MusterVersion {
  return previous.includes(index) ? 'previous' : 'current'
}
