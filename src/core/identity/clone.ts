import { majorityOf } from '../model/majority.ts'
import type { BirthRecord } from './birth.ts'
import { compareBirth, partTexts } from './birth.ts'

// Whether this machine may keep the key on its disk (docs/internals/protocol.md).
//
//                    birth agrees
//   start ──────────────────────────────────────────▶ keep
//     │ differs, no charter yet ────────────────────▶ re-key   (a cloned image: cheap to be somebody new)
//     │ differs, chartered
//     ▼                original heard alive
//   quarantine ─────────────────────────────────────▶ re-key
//     │ majority of voters attests its silence, or the operator's word
//     └─────────────────────────────────────────────▶ keep     (birth record rewritten)

/** What to do with the identity that was found on the disk. */
export type IdentityDecision =
  /** `rewriteBirth`: the current hardware becomes the new birth record. */
  | { readonly kind: 'keep'; readonly rewriteBirth: boolean; readonly reason: string }
  /** Make a new key; the old state is put aside. */
  | { readonly kind: 're-key'; readonly reason: string }
  /** Keep the state, but vote for nothing and start nothing until it is resolved. */
  | { readonly kind: 'quarantine'; readonly reason: string }

/** Decides when the agent starts. `chartered`: the state holds a certified plan. */
export function decideIdentity(
  birth: BirthRecord,
  machineNow: BirthRecord,
  chartered: boolean,
): IdentityDecision {
  const comparison = compareBirth(birth, machineNow)
  const differing = comparison.differing.map((part) => partTexts[part]).join(', ')
  if (comparison.kind === 'same')
    return { kind: 'keep', rewriteBirth: false, reason: 'the hardware is the same' }
  if (comparison.kind === 'repaired') {
    return { kind: 'keep', rewriteBirth: true, reason: `a part was replaced: ${differing} changed` }
  }
  const what =
    comparison.kind === 'moved'
      ? `the disk is in another machine: ${differing} changed`
      : `the disk was cloned or the machine was migrated: ${differing} changed`
  return chartered
    ? { kind: 'quarantine', reason: `${what}, and this node is already in a cluster` }
    : { kind: 're-key', reason: `${what}, and this node is not in a cluster yet` }
}

/** What is known about the original while a node is in quarantine. */
export interface QuarantineEvidence {
  /** Another live start of this key was heard during this boot. */
  readonly originalHeard: boolean
  /** Voters that attested that they hear nothing of the original. */
  readonly silenceAttested: number
  readonly voters: number
  /** The operator said that this machine is the node. */
  readonly operatorConfirmed: boolean
}

/** How a quarantine ends, or what it waits for. A live original overrules voters and operator. */
export function resolveQuarantine(evidence: QuarantineEvidence): IdentityDecision {
  if (evidence.originalHeard) return { kind: 're-key', reason: 'the original machine is online' }
  if (evidence.operatorConfirmed) {
    return { kind: 'keep', rewriteBirth: true, reason: 'the operator confirmed this machine' }
  }
  const needed = majorityOf(evidence.voters)
  if (evidence.voters > 0 && evidence.silenceAttested >= needed) {
    return {
      kind: 'keep',
      rewriteBirth: true,
      reason: `${evidence.silenceAttested} of ${evidence.voters} voters confirm that the original machine is offline`,
    }
  }
  return {
    kind: 'quarantine',
    reason: `${evidence.silenceAttested} of the ${needed} required voters confirm that the original machine is offline`,
  }
}
