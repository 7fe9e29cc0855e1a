import type { Codec } from './codec.ts'
import { integer, list, pattern, struct } from './codec.ts'
import type { NodeId } from './ids.ts'
import { nodeIdPattern } from './ids.ts'
import { assignmentsMax, operatorsMax, retiredMax } from './limits.ts'
import type { PlanBody } from './plan.ts'

/** The recovery key of a node's disk, sealed to each operator key and signed by the node. It is not part of the plan. */
export interface RecoveryRecord {
  readonly nodeId: NodeId
  /** The higher one counts. */
  readonly serial: number
  readonly codes: readonly { readonly operator: string; readonly code: string }[]
  /** Over the other fields, in hex. */
  readonly signature: string
}

const recordCodec: Codec<RecoveryRecord> = struct({
  nodeId: pattern(nodeIdPattern, 'a node id'),
  serial: integer(),
  codes: list(
    struct({
      operator: pattern(/^[0-9a-f]{64}$/, 'a public key'),
      code: pattern(/^[0-9A-Z]{103}$/, 'a recovery code'),
    }),
    operatorsMax,
  ),
  signature: pattern(/^[0-9a-f]{128}$/, 'a signature'),
})

/** At most one for each node that a plan names. */
export const recoveryRecordsCodec: Codec<readonly RecoveryRecord[]> = list(
  recordCodec,
  assignmentsMax + retiredMax,
)

/** The node of a plan that has this name or id. A retired one may still have a disk to read. */
export function nodeNamed({ assignments, retired }: PlanBody, text: string): NodeId | undefined {
  return [...assignments, ...retired].find(({ nodeId, name }) => name === text || nodeId === text)?.nodeId
}
