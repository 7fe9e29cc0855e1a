import type { Crypto } from '../model/crypto.ts'
import type { NodeId } from '../model/ids.ts'
import type { AcceptedValue } from '../model/message.ts'
import type { Certificate, CharterTerms, ClusterPlan, Vote } from '../model/plan.ts'
import { planHash } from '../model/plan-hash.ts'
import { ballotKey, compareBallots, sameBallot } from './ballot.ts'
import { voteIsGenuine } from './certificate.ts'
import type { Electorate } from './electorate.ts'
import { countsAsVoter, quorumOf, voteClaim } from './electorate.ts'

/** What a set of promises obliges a proposer to do. */
export type Choice =
  /** Too few promises yet. */
  | { readonly kind: 'wait'; readonly have: number; readonly need: number }
  /** No earlier plan was or can be chosen: any plan may be proposed. */
  | { readonly kind: 'free' }
  /** This may have been chosen: propose it again. */
  | { readonly kind: 'adopt'; readonly plan: ClusterPlan }
  /** The promises prove that this was chosen already. */
  | { readonly kind: 'chosen'; readonly plan: ClusterPlan; readonly certificate: Certificate }

/**
 * Reads the promises of one ballot (voter -> what it had accepted before).
 *
 * Normal Paxos: with a quorum of promises, the plan of the highest accepted ballot must be proposed again.
 * `auto` has no fixed quorum: *all* nodes of the list must promise. If every member of an earlier list then reports
 * that it accepted the same plan in the same ballot, that plan is the charter. Otherwise it was never chosen and never
 * will be, because the promises rule out any further accept in that ballot (docs/internals/protocol.md).
 *
 * That holds only while all of them answer. Once a ballot goes on without some (or was held under another setting), one
 * of those may have the certificate, and repeating the plan in a later ballot replaces the traces of the earlier one. So
 * then the rule of normal Paxos applies, which needs no traces of who else accepted.
 */
export function chooseValue(
  electorate: Electorate,
  terms: CharterTerms | null,
  promises: ReadonlyMap<NodeId, AcceptedValue | null>,
  crypto: Crypto,
): Choice {
  const need = quorumOf(electorate, terms)
  const have = [...promises.keys()].filter((voter) => countsAsVoter(electorate, terms, voter)).length
  if (have < need) return { kind: 'wait', have, need }
  const accepted = [...promises.values()].filter((value) => value !== null)
  return [terms, ...accepted.map((value) => value.terms)].every(asksAll)
    ? chooseUnderAuto(electorate, promises, crypto)
    : chooseHighest(accepted, have, crypto)
}

function asksAll(terms: CharterTerms | null): boolean {
  return terms?.setting.mode === 'auto' && terms.without.length === 0
}

/**
 * Adopts the plan of the highest accepted ballot. If that ballot has two plans, its proposer ran twice with one key, or
 * on an old disk. Either plan may have been chosen, and the promises cannot say which. So neither is proposed again:
 * the proposer waits for more promises.
 */
function chooseHighest(accepted: readonly AcceptedValue[], have: number, crypto: Crypto): Choice {
  const highest = accepted.toSorted((a, b) => compareBallots(a.ballot, b.ballot)).at(-1)
  if (highest === undefined) return { kind: 'free' }
  const hash = planHash(highest.plan.header, crypto)
  const contested = accepted.some(
    ({ ballot, plan }) => sameBallot(ballot, highest.ballot) && planHash(plan.header, crypto) !== hash,
  )
  return contested ? { kind: 'wait', have, need: have + 1 } : { kind: 'adopt', plan: highest.plan }
}

function chooseUnderAuto(
  electorate: Electorate,
  promises: ReadonlyMap<NodeId, AcceptedValue | null>,
  crypto: Crypto,
): Choice {
  const ballots = new Map<string, { value: AcceptedValue; votes: Map<NodeId, Vote> }>()
  for (const [voter, accepted] of promises) {
    if (accepted === null || accepted.terms === null || accepted.vote.voter !== voter) continue
    const key = `${ballotKey(accepted.ballot)} ${planHash(accepted.plan.header, crypto)}`
    const group = ballots.get(key) ?? { value: accepted, votes: new Map<NodeId, Vote>() }
    ballots.set(key, group)
    group.votes.set(voter, accepted.vote)
  }
  for (const key of [...ballots.keys()].toSorted()) {
    const { value, votes } = ballots.get(key) as { value: AcceptedValue; votes: Map<NodeId, Vote> }
    const earlier = value.terms as CharterTerms
    if (!earlier.list.every((id) => votes.has(id))) continue
    const claim = voteClaim(electorate, planHash(value.plan.header, crypto), value.ballot, earlier)
    const genuine = [...votes.values()].every((vote) => voteIsGenuine(claim, vote, crypto))
    if (!genuine) continue
    const sorted = earlier.list.map((id) => votes.get(id) as Vote)
    return {
      kind: 'chosen',
      plan: value.plan,
      certificate: { ballot: value.ballot, terms: earlier, votes: sorted },
    }
  }
  return { kind: 'free' }
}
