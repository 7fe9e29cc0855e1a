import { k3sRecordCodec } from '../k3s/record.ts'
import { decodeTree } from '../model/codec.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { NodeInit } from './node-view.ts'

/**
 * Whether this node is a witness until the agent's next start. A server that runs an API keeps it, whatever the
 * configuration says: the cluster may have no other one.
 */
export function startsAsWitness(
  { isWitness, self, stored }: NodeInit,
  plan: ClusterPlan | undefined,
): boolean {
  if (isWitness !== true) return false
  const isInitialServer =
    plan !== undefined &&
    plan.header.phase !== 'active' &&
    assignmentOf(plan.body, self)?.role === 'control-plane'
  if (isInitialServer) return false
  const record = stored.values.k3s === undefined ? undefined : decodeTree(k3sRecordCodec, stored.values.k3s)
  const isServer = record?.role === 'server' || record?.role === 'server-init'
  // A node that has left the control plane has dropped the server password.
  return !isServer || record.withoutApi === true || (record.secrets?.serverPassword ?? '') === ''
}
