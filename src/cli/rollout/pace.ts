import { membersMax, textBytesMax } from '../../core/model/limits.ts'
import type { RolloutStrategy } from '../../core/model/rollout.ts'
import { clockText } from '../../core/status/rollout.ts'
import { usage } from '../arguments.ts'
import type { FlagValues } from '../command.ts'

// How fast machines restart for a roll-out, and when: from the flags of an order, and in words.

const minutesOfDay = 1_440

/**
 * The pace that the flags ask for. What they leave out stays as it is. Throws ERR_USAGE.
 * @param offset minutes that UTC is ahead of this computer's clock
 */
export function paceOf(
  flags: FlagValues,
  before: RolloutStrategy,
  offset: number = new Date().getTimezoneOffset(),
): RolloutStrategy {
  const [workers, window, check] = [flags.text('max-unavailable'), flags.text('window'), flags.text('check')]
  if (check !== undefined && (/[\r\n]/.test(check) || check.length > textBytesMax))
    throw usage(
      `--check must be one line of at most ${textBytesMax} characters: put a longer one into a script`,
    )
  return {
    ...before,
    ...(workers === undefined ? {} : readWorkers(workers)),
    ...(window === undefined ? {} : { window: readWindow(window, offset) }),
    ...(check === undefined ? {} : { check: check.trim() }),
  }
}

function readWorkers(text: string): Pick<RolloutStrategy, 'workers' | 'isShare'> {
  const [, digits = '', percent = ''] = /^(\d{1,4})(%?)$/.exec(text) ?? []
  const [workers, isShare] = [Number(digits), percent === '%']
  if (workers < 1 || workers > (isShare ? 100 : membersMax))
    throw usage(
      `--max-unavailable must be a number of workers such as 3, or a share such as 10%, not '${text}'`,
    )
  return { workers, isShare }
}

/** The plan has the times in UTC: it is the same for machines and operators in all time zones. */
function readWindow(text: string, offset: number): RolloutStrategy['window'] {
  if (text === 'always') return null
  const [from, until] = text.split('-').map(minuteOf)
  if (text.split('-').length !== 2 || from === undefined || until === undefined || from === until)
    throw usage(`--window must be two times such as 22:00-04:00, or \`always\`, not '${text}'`)
  return { from: shifted(from, offset), until: shifted(until, offset) }
}

function minuteOf(text: string): number | undefined {
  const [, hours = '', minutes = ''] = /^([01]?\d|2[0-4]):([0-5]\d)$/.exec(text) ?? []
  const minute = Number(hours) * 60 + Number(minutes)
  return hours === '' || minute > minutesOfDay ? undefined : minute % minutesOfDay
}

function shifted(minute: number, by: number): number {
  return (minute + by + minutesOfDay) % minutesOfDay
}

/**
 * The pace in words, for example `one worker at a time, from 22:00 to 04:00 UTC`. Where the clock of this computer differs
 * from UTC, its times stand beside.
 */
export function paceText(pace: RolloutStrategy, offset: number = new Date().getTimezoneOffset()): string {
  const { workers, isShare, window } = pace
  const count = isShare
    ? `up to ${workers} % of the workers at once`
    : workers === 1
      ? 'one worker at a time'
      : `up to ${workers} workers at once`
  if (window === null) return count
  const times = (by: number): string =>
    [window.from, window.until].map((minute) => clockText(shifted(minute, -by))).join(' to ')
  return `${count}, from ${times(0)} UTC${offset === 0 ? '' : ` (here ${times(offset)})`}`
}
