import { membersMax, textBytesMax } from '../../core/model/limits.ts'
import type { RolloutStrategy } from '../../core/model/rollout.ts'
import { clockText, minutesOfDay, weeklyText } from '../../core/model/window.ts'
import { parseWindow } from '../../client/rollout/window.ts'
import { usage } from '../arguments.ts'
import type { FlagValues } from '../command.ts'

/**
 * The parts of the rollout strategy that the flags set. Throws ERR_USAGE.
 * @param offset minutes that UTC is ahead of this computer's clock
 */
export function strategyOf(
  flags: FlagValues,
  offset: number = new Date().getTimezoneOffset(),
): Partial<RolloutStrategy> {
  const [workers, window, check] = [flags.text('max-unavailable'), flags.text('window'), flags.text('check')]
  if (check !== undefined && (/[\r\n]/.test(check) || check.length > textBytesMax))
    throw usage(
      `--check must be one line of at most ${textBytesMax} characters: put a longer one into a script`,
    )
  return {
    ...(workers === undefined ? {} : readWorkers(workers)),
    ...(window === undefined ? {} : { window: parseWindow(window, offset) }),
    ...(check === undefined ? {} : { check: check.trim() }),
  }
}

function readWorkers(text: string): Pick<RolloutStrategy, 'workers' | 'isShare'> {
  const [, digits = '', percent = ''] = /^(\d{1,4})(%?)$/.exec(text) ?? []
  const [workers, isShare] = [Number(digits), percent === '%']
  if (workers < 1 || workers > (isShare ? 100 : membersMax))
    throw usage(
      `--max-unavailable must be a number of workers such as 3, or a percentage such as 10%, not '${text}'`,
    )
  return { workers, isShare }
}

function shifted(minute: number, by: number): number {
  return (minute + by + minutesOfDay) % minutesOfDay
}

/**
 * The strategy in words, for example `one worker at a time, from 22:00 to 04:00 UTC`. If this computer is not on UTC,
 * the local times follow.
 */
export function strategyText(pace: RolloutStrategy, offset: number = new Date().getTimezoneOffset()): string {
  const { workers, isShare, window } = pace
  const count = isShare
    ? `up to ${workers} % of the workers at a time`
    : workers === 1
      ? 'one worker at a time'
      : `up to ${workers} workers at a time`
  if (window === null) return count
  if (window.weekly !== undefined) return `${count}, ${weeklyText(window.weekly)}`
  const times = (by: number): string =>
    [window.from, window.until].map((minute) => clockText(shifted(minute, -by))).join(' to ')
  return `${count}, from ${times(0)} UTC${offset === 0 ? '' : ` (${times(offset)} local time)`}`
}
