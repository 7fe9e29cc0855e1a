import type { NodeId } from '../model/ids.ts'
import { accessOf } from '../model/access.ts'
import { historyOf } from '../model/epoch.ts'
import { announced } from '../model/level.ts'
import { isWitness, membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { pendingBans } from './bans.ts'
import type { NextInput } from './context.ts'
import { hasHalted, isPresent, isReady, isStable } from './context.ts'
import type { DeathProof, Loss } from './evidence.ts'
import { lossesUnder, provenDeaths, withBanned } from './evidence.ts'
import type { Candidate } from './fitness.ts'
import { candidate, serverBlocker } from './fitness.ts'
import type { Together } from './together.ts'
import { togetherUnder } from './together.ts'
import { canWitness } from './witness.ts'

/** What all planning steps share: the input, and what was derived from it once. */
export interface PlanningContext extends NextInput {
  readonly plan: ClusterPlan
  readonly deaths: ReadonlyMap<NodeId, DeathProof>
  readonly losses: ReadonlyMap<NodeId, Loss>
  readonly pendingBans: ReturnType<typeof pendingBans>
  /** Banned nodes, including those that this plan bans. */
  readonly banned: ReadonlySet<NodeId>
  readonly present: (id: NodeId) => boolean
  /** It reports that it has halted and needs the operator. */
  readonly halted: (id: NodeId) => boolean
  /** Its k3s works, and will probably do so on a server too. */
  readonly ready: (id: NodeId) => boolean
  /** It follows another epoch, or another cluster with the same token, and does not serve this one. */
  readonly foreign: (id: NodeId) => boolean
  /** It is leaving or has left (`muster node leave`). */
  readonly left: (id: NodeId) => boolean
  /** It is silent, but not considered dead yet. This lasts for only a few probes. */
  readonly suspected: (id: NodeId) => boolean
  readonly stable: (id: NodeId) => boolean
  /** It can be a server with an API. */
  readonly canServe: (id: NodeId) => boolean
  readonly canWitness: (id: NodeId) => boolean
  /** Its place and its paths let it become a server or a voter. */
  readonly together: Together
  /** The highest level that it supports; undefined if there is no record of it. */
  readonly levelFor: (id: NodeId) => number | undefined
  readonly candidateOf: (id: NodeId) => Candidate
}

/** Derives from the input what the steps need. */
export function prepare(input: NextInput): PlanningContext {
  const { plan } = input.parent
  const members = membersById(input.view)
  const { clusterId } = plan.header
  const { promoteAfterMs } = plan.body.spec.timers
  const pending = pendingBans(plan, input.statements, input.view.members)
  const requested = pending.bans.flatMap(({ statement }) => statement.subjects)
  const banned = new Set([...accessOf(plan.body).banned, ...requested])
  // A later incarnation refutes the proof of a death, and so does the fact that we hear the node.
  const attested = new Map(
    [...provenDeaths(input.statements, plan.header)].filter(([id, proof]) => {
      const member = members.get(id)
      if (member === undefined) return true
      return member.record.incarnation <= proof.incarnation && !isPresent(member)
    }),
  )
  const factsOf = (id: NodeId) => members.get(id)?.record.facts
  let together: Together | undefined
  const candidates = new Map<NodeId, Candidate>()
  const candidateOf = (id: NodeId): Candidate => {
    const known = candidates.get(id)
    if (known !== undefined) return known
    const record = members.get(id)?.record
    const made = {
      ...candidate(id, record, plan.body.spec.k3s.version, clusterId, input.crypto),
      isWitness: record !== undefined && isWitness(record),
    }
    candidates.set(id, made)
    return made
  }
  return {
    ...input,
    plan,
    deaths: withBanned(attested, [...banned]),
    banned,
    pendingBans: pending,
    // A node that has its data back no longer says that it has halted.
    losses: new Map(
      [...lossesUnder(input.statements, plan.header)].filter(([id]) => hasHalted(members.get(id))),
    ),
    halted: (id) => hasHalted(members.get(id)),
    ready: (id) => isReady(members.get(id)),
    present: (id) => !banned.has(id) && isPresent(members.get(id)),
    foreign: (id) =>
      !['', historyOf(plan.header), undefined].includes(members.get(id)?.record.plan.clusterId),
    left: (id) => !banned.has(id) && members.get(id)?.record.left === true,
    suspected: (id) => members.get(id)?.liveness === 'suspect',
    stable: (id) => !banned.has(id) && isStable(members.get(id), input.now, promoteAfterMs),
    canServe: (id) => {
      const facts = factsOf(id)
      return facts !== undefined && !hasHalted(members.get(id)) && serverBlocker(facts) === undefined
    },
    canWitness: (id) => {
      const member = members.get(id)
      return member !== undefined && !hasHalted(member) && canWitness(member.record)
    },
    together: (id) => (together ??= togetherUnder(input.view, plan))(id),
    levelFor: (id) => {
      const facts = factsOf(id)
      return facts && announced(facts.version).level
    },
    candidateOf,
  }
}
