import type { K3sRecord } from '../../../src/core/k3s/record.ts'
import type { K3sObservation, K3sRole, K3sSecrets } from '../../../src/core/k3s/types.ts'
import type { NodeId } from '../../../src/core/model/ids.ts'
import type { EtcdMember } from '../../../src/core/model/member.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import type { InitialisedStatement, SignedStatement } from '../../../src/core/model/statement.ts'
import { caOf } from '../site.ts'

// Machines with a small model of k3s and etcd. The etcd of each grant has one committed member list, which can be read
// and changed only while a majority of its voters runs.

export interface Machine {
  readonly id: NodeId
  /** Newest certified generation that it holds. */
  readonly generation: number
  /** Survives a power loss. */
  readonly record: K3sRecord | undefined
  /** Grant of the CA on its disk; 0: none. */
  readonly ca: number
  /** Grant and member id of the etcd data on its disk; 0 and empty: none. */
  readonly dataGrant: number
  readonly memberId: string
  /** Fingerprint of our files. */
  readonly files: string
  /** Who may reach the API: the key of the present rule. */
  readonly access: string
  readonly unit: K3sRole | undefined
  /** Lost with the power. */
  readonly secrets: { readonly grant: number; readonly secrets: K3sSecrets } | undefined
  /** How often it made or joined an etcd: member ids are never used again. */
  readonly joins: number
}

export interface World {
  /** The certified plans, by generation. */
  readonly plans: readonly ClusterPlan[]
  readonly machines: readonly Machine[]
  /** Committed member list of each grant's etcd. */
  readonly etcd: Readonly<Record<number, readonly EtcdMember[]>>
  readonly initialised: Readonly<Record<number, InitialisedStatement>>
  /** Signed statements about etcd that voters have seen. */
  readonly said: readonly SignedStatement[]
  /** How often each event may still happen, by name. */
  readonly budget: Readonly<Record<string, number>>
  /** The invariant that the last step broke. */
  readonly broken: string | undefined
}

export function planOf(world: World, machine: Machine): ClusterPlan {
  return world.plans[machine.generation] as ClusterPlan
}

export function newestOf(world: World): ClusterPlan {
  return world.plans.at(-1) as ClusterPlan
}

/** Whether a majority of this etcd's voters runs. */
export function hasQuorum(world: World, grant: number): boolean {
  const members = (world.etcd[grant] ?? []).filter(({ learner }) => !learner)
  const running = members.filter((member) => world.machines.some((one) => runs(one, grant, member.id)))
  return members.length > 0 && 2 * running.length > members.length
}

/** Whether this member runs on this machine. */
export function runs({ unit, dataGrant, memberId }: Machine, grant: number, id: string): boolean {
  return unit !== undefined && unit !== 'agent' && dataGrant === grant && memberId === id
}

/** What a machine observes of its own k3s. */
export function observe(world: World, machine: Machine): K3sObservation {
  const { unit, dataGrant, memberId, ca, files, access } = machine
  const listed = world.etcd[dataGrant]?.find((member) => member.id === memberId)
  const isHeard = runs(machine, dataGrant, memberId) && hasQuorum(world, dataGrant)
  const serves = isHeard && listed?.learner === false
  return {
    installed: true,
    version: 'v1',
    unit: unit === undefined ? 'stopped' : 'running',
    runsAgent: unit === 'agent',
    detail: '',
    apiAnswers: serves,
    ready: unit === 'agent' || serves,
    hasEtcdData: dataGrant !== 0,
    crashLooping: false,
    certificatesEnd: 'later',
    ...(isHeard && listed?.learner === true && { isLearner: true }),
    tombstone: dataGrant !== 0 && listed === undefined,
    caHash: ca === 0 ? '' : caOf(ca),
    configured: files,
    access,
    members: serves ? world.etcd[dataGrant] : undefined,
  }
}

/** The key of a world. Of a plan it has only the decision: all else follows from that, except for the evidence. */
export function worldKey(world: World): string {
  const { plans, machines, etcd, initialised, said, budget, broken } = world
  return JSON.stringify([
    plans.map(({ header: { phase, grant, openChange } }) => [phase[0], grant?.number, openChange]),
    machines.map((one) =>
      Object.values({ ...one, record: one.record ?? 0, unit: one.unit ?? 0, secrets: one.secrets ?? 0 }),
    ),
    Object.entries(etcd).map(([grant, members]) => [grant, membersKey(members)]),
    Object.keys(initialised),
    said.map((one) => statementKey(one)).toSorted(),
    Object.values(budget),
    broken,
  ])
}

export function statementKey({ signer, statement }: SignedStatement): string {
  const members = 'members' in statement ? membersKey(statement.members) : ''
  const at = 'generation' in statement ? statement.generation : 'grant' in statement ? statement.grant : ''
  return `${signer} ${statement.kind} ${at} ${members}`
}

function membersKey(members: readonly EtcdMember[]): string {
  return members.map(({ id, learner }) => (learner ? `${id}?` : id)).join()
}
