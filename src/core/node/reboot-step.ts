import type { MemberPhase } from '../model/member.ts'
import type { Rollout, SystemReport } from '../model/rollout.ts'
import { hasTarget, oneLine } from '../model/rollout.ts'

/** Phases in which a machine has come as far as it will without help. */
const settledPhases: readonly MemberPhase[] = ['k3s-ready', 'k3s-outdated', 'stopped']

/** What a machine knows when it has a turn to restart. */
export interface TurnSituation {
  readonly rollout: Rollout
  /** The last one since the start of the agent. */
  readonly report: SystemReport | undefined
  /** Number of the last intent that let the system restart; 0: none did since the start of the agent. */
  readonly allowedIn: number
  readonly phase: MemberPhase
  /** Whether the others can do without this machine, and people too, now. */
  readonly canGo: boolean
  /** It could not go for so long that others should not wait for it any more. */
  readonly isLate: boolean
}

/**
 * What to do with the turn:
 * * `go`: the system may restart the machine;
 * * `stay`: it may not, or need not any more;
 * * `over`: nobody has to wait for this machine. A fault halts the roll-out; empty: it is well, or could not use its turn.
 */
export type TurnStep = { readonly kind: 'go' | 'stay' } | { readonly kind: 'over'; readonly fault: string }

/** Whether the roll-out lets machines restart. */
export function isGoing(rollout: Rollout): boolean {
  return hasTarget(rollout) && !rollout.isPaused && rollout.failures.length === 0
}

/**
 * The next step with a turn. The system may act on a turn until it has answered a later intent that does not allow it:
 * only then is the turn over, and another machine may get one.
 */
export function stepWith(situation: TurnSituation): TurnStep {
  const { rollout, report, allowedIn, canGo } = situation
  if (report === undefined || report.serial !== rollout.serial) return { kind: 'stay' }
  const fault = endOf(situation, report)
  if (fault === undefined)
    return { kind: report.state === 'ready' && isGoing(rollout) && canGo ? 'go' : 'stay' }
  const isFree = report.turn === null && report.answers > allowedIn
  return isFree ? { kind: 'over', fault } : { kind: 'stay' }
}

/** How the turn ends, if it does. */
function endOf({ rollout, phase, isLate }: TurnSituation, report: SystemReport): string | undefined {
  switch (report.state) {
    case 'refused':
      return oneLine(report.detail) || 'it did not become healthy'
    case 'trial':
      return undefined
    case 'done':
      return settledPhases.includes(phase) ? '' : undefined
    case 'ready':
      return isGoing(rollout) && !isLate ? undefined : ''
    case 'getting':
    case 'unable':
    case 'foreign':
      return ''
  }
}
