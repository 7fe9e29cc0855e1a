import type { NodeId } from '../../src/core/model/ids.ts'
import type { CertifiedHeader, CharterTerms, PlanHeader } from '../../src/core/model/plan.ts'
import { epochIn, minorityLeft } from './histories.ts'

/**
 * S1: a certificate holds the votes of a quorum. Counted without the production code: distinct voters of the parent, or
 * as many as the terms of the charter ask for. If a request declares their majority lost, one survivor is enough.
 * Returns what is wrong, or undefined.
 */
export function certificateViolation(
  { header, certificate }: CertifiedHeader,
  parent: PlanHeader | undefined,
): string | undefined {
  const voters = certificate.votes.map((vote) => vote.voter)
  if (new Set(voters).size !== voters.length) return 'one voter is counted twice'
  if (header.generation === 0) return charterViolation(certificate.terms, voters)
  const electors = parent?.voters ?? []
  const [arbiter = '', ...others] = voters
  const isSurvivor = voters.length > 0 && epochIn(header)?.lost.includes(arbiter) === false
  if (minorityLeft(header, electors) !== undefined && others.length === 0 && isSurvivor) return undefined
  const counted = voters.filter((voter) => electors.includes(voter)).length
  return 2 * counted > electors.length ? undefined : `${counted} of ${electors.length} voters are no majority`
}

function charterViolation(terms: CharterTerms | null, voters: readonly NodeId[]): string | undefined {
  if (terms === null) return 'a charter without terms'
  const { setting, list, without } = terms
  const lacking = (have: number, need: number): string | undefined =>
    have < need ? `${have} votes, and ${need} are needed` : undefined
  const among = (named: readonly NodeId[]): number => named.filter((id) => voters.includes(id)).length
  switch (setting.mode) {
    case 'expect':
      return lacking(voters.length, setting.expect)
    case 'tolerate':
      return lacking(voters.length, setting.expect - setting.tolerate)
    case 'voters':
      return lacking(among(setting.voters), Math.floor(setting.voters.length / 2) + 1)
    case 'auto': {
      const asked = list.filter((id) => !without.includes(id))
      return lacking(among(asked), asked.length)
    }
  }
}
