import type { Codec } from '../model/codec.ts'
import { boolean, integer, nullable, oneOf, ownState, pattern, struct, text } from '../model/codec.ts'
import type { NodeId } from '../model/ids.ts'
import type { ClusterPlan, PlanHeader } from '../model/plan.ts'
import type { K3sRole, K3sSecrets } from './types.ts'

/**
 * What a node must remember about its k3s: which grant its data belongs to, and what it has stated about it. Durable
 * (state key `k3s`), and written before the step or statement that it announces.
 */
export interface K3sRecord {
  readonly clusterId: string
  readonly epoch: number
  /** Number of the grant that everything below, and everything on the disk, belongs to. */
  readonly grant: number
  readonly secrets: K3sSecrets | null
  /** The role that was started last; null: none yet under this grant. */
  readonly role: K3sRole | null
  /** This node made the CA of the grant and may start the first server with it. The statement follows: see `stated`. */
  readonly initialised: boolean
  /** The statement `initialised` was signed. Others may have joined, so this node never creates the cluster again. */
  readonly stated: boolean
  /** The statement `ready` was signed. */
  readonly ready: boolean
  /** The server that `server:` names; empty: none. */
  readonly server: NodeId
  /** `flagsKeyOf` the spec that the unit was started with; empty: not started yet, or not known during a restart. */
  readonly flags: string
  /** Own etcd member id as a linearizable list showed it; empty: not a member yet. */
  readonly memberId: string
  /** The node has left the history that all this belongs to (`muster heal`). Left out: it has not. */
  readonly isAbandoned?: true
  /** The server is configured as a witness, with etcd only. */
  readonly withoutApi?: true
}

const hash = pattern(/^[0-9a-f]{64}$/, 'a hash')
const hex = pattern(/^[0-9a-f]{0,128}$/, 'hexadecimal text')

/** The stored form of a `K3sRecord`. */
export const k3sRecordCodec: Codec<K3sRecord> = {
  read: (value, path) => {
    const record = commonFields.read(value, path)
    // Most records have neither of these keys.
    const { withoutApi, isAbandoned } = value as Partial<K3sRecord>
    return {
      ...record,
      ...(withoutApi === true && { withoutApi }),
      ...(isAbandoned === true && { isAbandoned }),
    }
  },
}

const commonFields: Codec<K3sRecord> = ownState({
  clusterId: hex,
  epoch: integer(),
  grant: integer(),
  secrets: nullable(struct({ caHash: hash, serverPassword: text(256), agentPassword: text(256) })),
  role: nullable(oneOf('server-init', 'server', 'agent')),
  initialised: boolean,
  stated: boolean,
  ready: boolean,
  server: text(64),
  flags: text(16),
  memberId: hex,
})

/** The record of a node that has nothing of this grant yet. */
export function freshRecord(header: PlanHeader, grant: number): K3sRecord {
  return {
    clusterId: header.clusterId,
    epoch: header.epoch,
    grant,
    secrets: null,
    role: null,
    initialised: false,
    stated: false,
    ready: false,
    server: '',
    flags: '',
    memberId: '',
  }
}

/** Grants that became `active` on a chain of certified headers, ascending: no newer grant clears their data. */
export function activeGrants(headers: readonly Pick<PlanHeader, 'phase' | 'grant'>[]): readonly number[] {
  const numbers = headers.flatMap((header) =>
    header.phase === 'active' && header.grant !== null ? [header.grant.number] : [],
  )
  return [...new Set(numbers)].toSorted((a, b) => a - b)
}

/**
 * The secrets that this node gives to `asker` under its newest certified plan. A server of the plan (before `active`: a
 * member of the team) gets all, a worker of an active plan the agent password, anybody else nothing.
 */
export function secretsFor(
  asker: NodeId,
  plan: ClusterPlan,
  record: K3sRecord | undefined,
): K3sSecrets | undefined {
  const { grant, phase, clusterId } = plan.header
  if (record?.secrets === undefined || record.secrets === null || grant === null) return undefined
  if (record.clusterId !== clusterId || record.grant !== grant.number) return undefined
  if (record.isAbandoned === true) return undefined
  if (record.secrets.serverPassword === '') return undefined
  if (phase === 'granted') return grant.team.includes(asker) ? record.secrets : undefined
  if (phase !== 'active') return undefined
  const assignment = plan.body.assignments.find((entry) => entry.nodeId === asker)
  if (assignment === undefined) return undefined
  return assignment.role === 'control-plane' ? record.secrets : { ...record.secrets, serverPassword: '' }
}
