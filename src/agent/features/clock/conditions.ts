import type { TimeChoice } from '../../../core/model/time-choice.ts'
import { plausibleYears } from '../../../core/model/time-choice.ts'
import type { DateFindings } from '../../../core/model/time-ports.ts'
import { isValidAt } from '../../../core/model/time-ports.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { draft } from '../../../core/status/condition-log.ts'
import { counted } from '../../../core/status/phrases.ts'

type Source = TimeChoice['source']

/** How this machine's clock compares with the others. */
export type ClockState =
  | { readonly kind: 'no-plan' | 'stepped' }
  /** `have` of the voters have answered. */
  | { readonly kind: 'unheard' | 'implausible'; readonly have: number; readonly of: number }
  | { readonly kind: 'agreed'; readonly source: Source }
  | {
      readonly kind: 'differs'
      readonly source: Source
      /** Positive if this clock is ahead. */
      readonly offsetMs: number
      /** Why it has not been set. */
      readonly why: 'synchronised' | 'disabled' | 'held' | 'unconfirmed' | 'failed'
      readonly detail?: string
    }

const dayMs = 24 * 3_600_000
/** New CAs need the operator key and a restart of every node, so the warning comes early. */
const authorityWarningMs = 365 * dayMs

export const sourceTexts: Readonly<Record<Source, string>> = {
  ntp: 'the nodes with NTP',
  voters: 'the servers',
  workers: 'the workers',
  estimate: 'the last known time',
}

/** For example `3 hours ahead of`. */
export function offsetText(offsetMs: number): string {
  const units = [
    ['day', dayMs],
    ['hour', 3_600_000],
    ['minute', 60_000],
  ] as const
  const [unit, unitMs] = units.find(([, ms]) => Math.abs(offsetMs) >= 2 * ms) ?? ['second', 1_000]
  return `${counted(Math.round(Math.abs(offsetMs) / unitMs), unit)} ${offsetMs > 0 ? 'ahead of' : 'behind'}`
}

export function clockAgreed(state: ClockState): ConditionDraft {
  const type = 'ClockAgreed'
  switch (state.kind) {
    case 'no-plan':
      return draft(type, 'unknown', 'NotCompared', 'Clocks are compared once there is a plan.')
    case 'stepped':
      return draft(
        type,
        'unknown',
        'NotCompared',
        'The clock has just been set, and is being compared again.',
      )
    case 'unheard':
      return draft(
        type,
        'unknown',
        'NotCompared',
        `${state.have} of ${state.of} voters have reported a clock.`,
      )
    case 'implausible': {
      const message = `No server's clock is within ${plausibleYears} years after the build of muster.`
      return draft(
        type,
        'false',
        'Implausible',
        message,
        'Set the time on the servers with `date -s`, or give them NTP.',
      )
    }
    case 'agreed':
      return state.source === 'estimate'
        ? draft(
            type,
            'true',
            'Estimated',
            'No server knows the date: the cluster continues from the last known time.',
          )
        : draft(type, 'true', 'Agreed', `The clock agrees with ${sourceTexts[state.source]}.`)
    case 'differs':
      return clockDiffers(state)
  }
}

function clockDiffers({
  source,
  offsetMs,
  why,
  detail,
}: Extract<ClockState, { kind: 'differs' }>): ConditionDraft {
  const type = 'ClockAgreed'
  const fact = `This machine's clock is ${offsetText(offsetMs)} ${sourceTexts[source]}`
  switch (why) {
    case 'synchronised':
      return draft(
        type,
        'false',
        'NtpDiffers',
        `${fact}, but NTP has synchronised it.`,
        'Give all nodes the same NTP servers.',
      )
    case 'disabled': {
      const hint = 'Set up NTP on this machine, or let muster set the clock with `muster.set_clock: true`.'
      return draft(type, 'false', 'SettingDisabled', `${fact}.`, hint)
    }
    case 'held': {
      const hint = 'muster sets it back within two minutes. To keep the new time, set it on most servers.'
      return draft(type, 'false', 'RecentlySet', `${fact}: another program has just set it.`, hint)
    }
    case 'unconfirmed': {
      const hint = 'Start the other servers, or upgrade them. If this clock is wrong, set it with `date -s`.'
      return draft(
        type,
        'false',
        'Unconfirmed',
        `${fact}, but too few nodes have reported a clock to set it.`,
        hint,
      )
    }
    case 'failed': {
      const hint = 'Set up NTP on this machine, or give the agent the capability CAP_SYS_TIME.'
      return draft(type, 'false', 'CannotSet', `${fact}, and cannot be set: ${detail}.`, hint)
    }
  }
}

/** @param isClockAgreed whether a repair may rely on the clock */
export function certificatesValid(
  { certificates, hasJumped }: DateFindings,
  nowMs: number,
  isClockAgreed: boolean,
): ConditionDraft {
  const type = 'CertificatesValid'
  const authorities = certificates.filter(({ kind }) => kind === 'authority')
  const invalid = [...authorities, ...certificates].find((one) => !isValidAt(one, nowMs))
  const checkClock = 'Check the clock first: see the condition ClockAgreed.'
  const rekey = 'Replace the CAs with `muster rekey`.'
  if (invalid !== undefined) {
    const isEarly = nowMs < invalid.fromMs
    const dates = isEarly
      ? `is not valid before ${dateText(invalid.fromMs)}`
      : `expired on ${dateText(invalid.untilMs)}`
    const message = `${invalid.path} ${dates}, and this machine's clock shows ${dateText(nowMs)}.`
    if (invalid.kind === 'authority')
      return draft(type, 'false', 'CaInvalid', message, `${checkClock} ${rekey}`)
    const hint = isClockAgreed
      ? 'muster replaces it automatically, and restarts k3s if necessary.'
      : checkClock
    return draft(type, 'false', isEarly ? 'NotYetValid' : 'Expired', message, hint)
  }
  if (hasJumped) {
    const message =
      'The clock has jumped since k3s started, so the service account tokens of pods may be invalid.'
    const hint = isClockAgreed ? 'muster restarts k3s and its pods, one node at a time.' : checkClock
    return draft(type, 'false', 'ClockJumped', message, hint)
  }
  if (authorities.length === 0)
    return draft(type, 'unknown', 'NoCertificates', 'k3s has no certificates yet.')
  const untilMs = Math.min(...authorities.map((one) => one.untilMs))
  return untilMs - nowMs < authorityWarningMs
    ? draft(type, 'false', 'CaExpiring', `The cluster's CA expires on ${dateText(untilMs)}.`, rekey)
    : draft(type, 'true', 'Valid', `All certificates are valid; the CA until ${dateText(untilMs)}.`)
}

function dateText(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`
}
