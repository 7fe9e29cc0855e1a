import type { MemberPhase } from '../model/member.ts'
import type { Rollout, SystemReport } from '../model/rollout.ts'
import { hasTarget, isHeld, oneLine } from '../model/rollout.ts'

/** Phases in which a node makes no further progress without help. */
const settledPhases: readonly MemberPhase[] = ['k3s-ready', 'k3s-outdated', 'stopped']

/** What a node knows while it holds a reboot lease. */
export interface LeaseSituation {
  readonly rollout: Rollout
  /** The last one since the start of the agent. */
  readonly report: SystemReport | undefined
  /** Number of the last intent that allowed a reboot; 0: none did since the agent started. */
  readonly allowedIn: number
  readonly phase: MemberPhase
  /** Whether the cluster can spare this node now, and the reboot window is open. */
  readonly canGo: boolean
  /** It has been unable to reboot for so long that the others should stop waiting. */
  readonly isLate: boolean
}

/**
 * What to do with the lease:
 * - `go`: the system may reboot;
 * - `stay`: it may not, or no longer needs to;
 * - `over`: return the lease. A fault halts the rollout; empty means healthy, or that the lease went unused.
 */
export type LeaseStep = { readonly kind: 'go' | 'stay' } | { readonly kind: 'over'; readonly fault: string }

/** Whether the rollout lets machines restart. */
export function isGoing(rollout: Rollout): boolean {
  return hasTarget(rollout) && !rollout.isPaused && rollout.failures.length === 0
}

/**
 * The next step with a lease. The system may act on a lease until it has acknowledged a later intent without one. Only
 * then is the lease returned, so that another node can get one.
 */
export function stepWith(situation: LeaseSituation): LeaseStep {
  const { rollout, report, allowedIn, canGo } = situation
  if (report === undefined || report.serial !== rollout.serial) return { kind: 'stay' }
  const fault = endOf(situation, report)
  if (fault === undefined)
    return { kind: report.state === 'ready' && isGoing(rollout) && canGo ? 'go' : 'stay' }
  const isFree = report.turn === null && report.answers > allowedIn
  return isFree ? { kind: 'over', fault } : { kind: 'stay' }
}

/** The fault with which the lease ends (empty: none); undefined if it does not end yet. */
function endOf({ rollout, phase, isLate }: LeaseSituation, report: SystemReport): string | undefined {
  switch (report.state) {
    case 'refused':
      return oneLine(report.detail) || 'it did not become healthy'
    case 'trial':
      return undefined
    case 'done':
      return settledPhases.includes(phase) ? '' : undefined
    case 'ready':
      if (isHeld(report)) return ''
      return isGoing(rollout) && !isLate ? undefined : ''
    case 'getting':
    case 'unable':
    case 'foreign':
      return ''
  }
}
