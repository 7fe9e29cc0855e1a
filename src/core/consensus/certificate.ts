import type { Crypto } from '../model/crypto.ts'
import { epochRequestOf, minorityOf } from '../model/epoch.ts'
import { compareIds } from '../model/ids.ts'
import type { NodeId } from '../model/ids.ts'
import type { Ballot, Certificate, CharterTerms, PlanHeader, Vote, VoteClaim } from '../model/plan.ts'
import { planHash } from '../model/plan-hash.ts'
import type { EpochStatement } from '../model/statement.ts'
import type { Electorate } from './electorate.ts'
import { countsAsVoter, quorumOf, voteClaim } from './electorate.ts'
import { termsViolation } from './terms.ts'

/**
 * A certificate of these votes if they are a quorum. The votes must all be for one plan in one ballot and
 * already verified: accepts of one plan in different ballots do not add up, since such a sum can certify a
 * plan that was never chosen.
 */
export function certify(
  electorate: Electorate,
  ballot: Ballot,
  terms: CharterTerms | null,
  votes: ReadonlyMap<NodeId, Vote>,
): Certificate | undefined {
  const quorum = quorumOf(electorate, terms)
  if (votes.size < quorum) return undefined
  const counted = [...votes.values()].filter((vote) => countsAsVoter(electorate, terms, vote.voter))
  if (counted.length < quorum) return undefined
  return { ballot, terms, votes: counted.toSorted((a, b) => compareIds(a.voter, b.voter)) }
}

/** Whether one vote is genuine: signed by its voter for exactly this plan, ballot and terms. */
export function voteIsGenuine(claim: VoteClaim, vote: Vote, crypto: Crypto): boolean {
  return crypto.verify(vote.voter, 'muster/vote/1', claim, vote.signature)
}

/** The flaw of a certificate for this header on top of its parent, or undefined if it proves the decision. */
export function certificateViolation(
  electorate: Electorate,
  header: PlanHeader,
  certificate: Certificate,
  crypto: Crypto,
): string | undefined {
  const { networkId, epoch, generation, parentHash, voters } = electorate
  const from = [header, networkId, epoch, generation, parentHash, crypto.digest, crypto.verify]
  const before = examined.get(certificate)
  const same =
    before !== undefined &&
    before.from.every((value, index) => value === from[index]) &&
    (before.voters === voters || before.voters.join() === voters.join())
  if (same) return before.violation
  const violation = violationOf(electorate, header, certificate, crypto)
  examined.set(certificate, { from, voters, violation })
  return violation
}

interface Examined {
  readonly from: readonly unknown[]
  readonly voters: readonly NodeId[]
  readonly violation: string | undefined
}

/** Cached results: a certificate never changes, so its signatures are verified only once per electorate. */
const examined = new WeakMap<Certificate, Examined>()

function violationOf(
  electorate: Electorate,
  header: PlanHeader,
  certificate: Certificate,
  crypto: Crypto,
): string | undefined {
  const { terms, ballot, votes } = certificate
  if (header.networkId !== electorate.networkId) return 'another network'
  const request = epochRequestOf(header)
  if (header.epoch !== electorate.epoch + (request === undefined ? 0 : 1)) return 'another epoch'
  if (header.generation !== electorate.generation) return 'another generation'
  if (header.parentHash !== electorate.parentHash) return 'another parent'
  if ((terms === null) !== header.generation > 0) return 'only the initial plan has bootstrap terms'
  const violation = terms === null ? undefined : termsViolation(terms)
  if (violation !== undefined) return violation

  const claim = voteClaim(electorate, planHash(header, crypto), ballot, terms)
  const forged = requestViolation(header, crypto)
  if (forged !== undefined) return forged
  const [only] = votes.length === 1 ? votes : []
  // Otherwise a quorum counts: voters that were declared lost may return in time to certify the same plan.
  if (request && only && mayArbitrate(only.voter, electorate, request) && voteIsGenuine(claim, only, crypto))
    return undefined
  const voters = new Set<NodeId>()
  for (const vote of votes) {
    if (voters.has(vote.voter)) return 'a voter counted twice'
    voters.add(vote.voter)
    if (!countsAsVoter(electorate, terms, vote.voter)) return 'a vote from a node that is not a voter'
    if (!voteIsGenuine(claim, vote, crypto)) return 'a forged vote'
  }
  return voters.size < quorumOf(electorate, terms) ? 'fewer votes than a quorum' : undefined
}

/** If no voter is left, the arbiter follows from the parent's body. A chain keeps only headers, so any survivor counts. */
function mayArbitrate(node: NodeId, { voters }: Electorate, request: EpochStatement): boolean {
  const left = minorityOf(voters, request)
  return left !== undefined && (left.length > 0 ? left[0] === node : !request.lost.includes(node))
}

/** Checks the signature of a header's request. Whether its key is an operator's is for the receiver to check (`vet.ts`). */
function requestViolation({ request, parentHash }: PlanHeader, crypto: Crypto): string | undefined {
  if (request === undefined) return undefined
  const { statement, signer, signature } = request
  if (!('parentHash' in statement) || statement.parentHash !== parentHash) return 'a request for another plan'
  return crypto.verifyOperator(signer, 'muster/order/1', statement, signature)
    ? undefined
    : 'a forged request'
}
