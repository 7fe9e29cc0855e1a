import { windowPeriodsMax, zoneOffsetsMax } from '../../core/model/limits.ts'
import type { MaintenanceWindow, WindowPeriod, ZoneOffset } from '../../core/model/window.ts'
import { dayNames, everyDay, minutesOfDay, offsetAt } from '../../core/model/window.ts'
import { type MusterError, usage } from '../../errors/index.ts'
import { didYouMean } from '../input.ts'

/** For how long a window knows the offsets of its zone. Afterwards, the last one holds. */
const yearsAhead = 25
/** No zone changes its offset twice within this time. */
const stepMinutes = 6 * minutesOfDay

const dayGroups: ReadonlyMap<string, string> = new Map(
  Object.entries({ daily: 'mon-sun', weekdays: 'mon-fri', weekend: 'sat-sun', weekends: 'sat-sun' }),
)

/**
 * Reads a maintenance window as `--window` takes it, such as `Mon-Fri 22:00-04:00; Sun Europe/Berlin`. Null: `always`.
 * Throws ERR_USAGE.
 * @param offset minutes that UTC is ahead of the hours of a window without days and zone
 */
export function parseWindow(
  text: string,
  offset: number = new Date().getTimezoneOffset(),
): MaintenanceWindow | null {
  if (text === 'always') return null
  const words = text.replaceAll(/\s*(?:[-–]|\.\.)\s*/g, '-').match(/;|[^\s,;]+/g) ?? []
  // `Mon-Fri; 22:00-04:00` must not open the whole of these days.
  if (/[a-z] ; \d/i.test(words.join(' '))) throw invalid(text)
  const last = words.at(-1) ?? ''
  const named = words.length > 1 && /^[a-z]/i.test(last) && daysOf(last) === undefined ? last : undefined
  const periods = periodsOf(named === undefined ? words : words.slice(0, -1), text)
  const [first] = periods
  if (first === undefined) throw invalid(text)
  if (periods.length > windowPeriodsMax) throw usage(`--window may have at most ${windowPeriodsMax} periods`)
  const shifted = (by: number): MaintenanceWindow => ({
    from: (first.from + by + minutesOfDay) % minutesOfDay,
    until: (first.until + by + minutesOfDay) % minutesOfDay,
  })
  // Hours alone are the same hours of each day in UTC.
  if (words.length === 1 && hoursOf(last) !== undefined) return shifted(offset)
  const zone = named ?? new Intl.DateTimeFormat().resolvedOptions().timeZone
  if (zone === 'UTC' && periods.length === 1 && first.days.length === everyDay.length) return shifted(0)
  // An abbreviation is ambiguous, and may not follow daylight saving time: to Intl, BST is Bangladesh.
  if (named !== undefined && !/\/|^UTC$/i.test(named)) throw unknownZone(named)
  const offsets = offsetsOf(zone)
  return { ...shifted(-offsetAt(offsets, Date.now() / 1_000)), weekly: { periods, zone, offsets } }
}

/** Hours apply to the days before them. Days without hours are open all day. */
function periodsOf(words: readonly string[], text: string): readonly WindowPeriod[] {
  return words
    .join(' ')
    .split(';')
    .flatMap((part) => {
      const periods: WindowPeriod[] = []
      let pending: readonly number[] = []
      for (const word of part.split(' ').filter(Boolean)) {
        const [days, hours] = [daysOf(word), hoursOf(word)]
        if (days !== undefined) pending = [...new Set([...pending, ...days])].toSorted((a, b) => a - b)
        else if (hours === undefined) throw invalid(text)
        else {
          periods.push({ days: pending.length > 0 ? pending : (periods.at(-1)?.days ?? everyDay), ...hours })
          pending = []
        }
      }
      if (pending.length === 0) return periods
      // `22:00-04:00 Sat` must not open all of Saturday.
      if (periods.length > 0) throw invalid(text)
      return [{ days: pending, from: 0, until: 0 }]
    })
}

function daysOf(word: string): readonly number[] | undefined {
  const ends = (dayGroups.get(word.toLowerCase()) ?? word.toLowerCase())
    .split('-')
    .map((name) => dayNames.findIndex((day) => name.length > 1 && `${day.toLowerCase()}s`.startsWith(name)))
  if (ends.length > 2 || ends.includes(-1)) return undefined
  const [first = 0, last = first] = ends
  return everyDay.filter((day) => (day - first + 7) % 7 <= (last - first + 7) % 7)
}

function hoursOf(word: string): Omit<WindowPeriod, 'days'> | undefined {
  const [from, until, ...more] = word.split('-').map((time) => minuteOf(time))
  if (from === undefined || until === undefined || more.length > 0) return undefined
  if (from === until || from - until === minutesOfDay) return undefined
  return { from: from % minutesOfDay, until: until % minutesOfDay }
}

function minuteOf(text: string): number | undefined {
  const [, hours = '', minutes = ''] = /^([01]?\d|2[0-4]):([0-5]\d)$/.exec(text) ?? []
  const minute = Number(hours) * 60 + Number(minutes)
  return hours === '' || minute > minutesOfDay ? undefined : minute
}

/** From the start of this year, so that a repeated command asks for the same window. */
function offsetsOf(zone: string): readonly ZoneOffset[] {
  const minutesAt = offsetReader(zone)
  const year = new Date().getUTCFullYear()
  const [start, end] = [Date.UTC(year) / 60_000, Date.UTC(year + 1 + yearsAhead) / 60_000]
  const offsets = [{ since: 0, minutes: minutesAt(start) }]
  for (let at = start; at < end && offsets.length < zoneOffsetsMax; at += stepMinutes) {
    const minutes = minutesAt(at + stepMinutes)
    if (minutes === offsets.at(-1)?.minutes) continue
    let [before, after] = [at, at + stepMinutes]
    while (after - before > 1) {
      const middle = Math.floor((before + after) / 2)
      if (minutesAt(middle) === minutes) after = middle
      else before = middle
    }
    offsets.push({ since: 60 * after, minutes })
  }
  return offsets
}

/** Gives the zone's offset at a minute since 1970. A computer whose TZ is invalid has no zone. */
function offsetReader(timeZone = ''): (minute: number) => number {
  try {
    const format = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' })
    return (minute) => {
      const [, sign, time = ''] = /GMT([+-])(\d\d:\d\d)/.exec(format.format(minute * 60_000)) ?? []
      return (sign === '-' ? -1 : 1) * (minuteOf(time) ?? 0)
    }
  } catch {
    throw unknownZone(timeZone)
  }
}

function invalid(text: string): MusterError {
  return usage(
    `--window must be like 22:00-04:00, 'Mon-Fri 22:00-04:00; Sun Europe/Berlin' or \`always\`, not '${text}'`,
  )
}

function unknownZone(name: string): MusterError {
  const meant = didYouMean(name, Intl.supportedValuesOf('timeZone'))
  return usage(`--window must end in a time zone such as Europe/Berlin or UTC, not '${name}'${meant}`)
}
