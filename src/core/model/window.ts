// When nodes may reboot. Nodes may have different time zone databases, and must still agree: so a window carries the
// offsets of its zone, as the operator's computer knew them.

/** Minutes of the day. If `until` is not after `from`, it is on the next day. */
interface Hours {
  readonly from: number
  readonly until: number
}

export interface WindowPeriod extends Hours {
  /** The days on which it begins, sorted. Monday is 0. */
  readonly days: readonly number[]
}

export interface ZoneOffset {
  /** Seconds since 1970. */
  readonly since: number
  /** How far the zone is ahead of UTC. */
  readonly minutes: number
}

/** Periods of the week, by the wall clock of a time zone. From level 4 on. */
export interface WeeklyWindow {
  readonly periods: readonly WindowPeriod[]
  /** For people. */
  readonly zone: string
  /** Sorted by time. */
  readonly offsets: readonly ZoneOffset[]
}

/** Hours of every day, in UTC. With `weekly`, they only approximate its first period, for older clients to show. */
export interface MaintenanceWindow extends Hours {
  readonly weekly?: WeeklyWindow | undefined
}

export const minutesOfDay = 1_440
export const everyDay: readonly number[] = [0, 1, 2, 3, 4, 5, 6]
export const dayNames: readonly string[] = 'Monday Tuesday Wednesday Thursday Friday Saturday Sunday'.split(
  ' ',
)

const daySeconds = 60 * minutesOfDay
const weekSeconds = 7 * daySeconds
/** 1970 began on a Thursday. */
const firstMonday = 4 * daySeconds

/** Minutes that a zone is ahead of UTC at this time. */
export function offsetAt(offsets: readonly ZoneOffset[], clock: number): number {
  return offsets.findLast(({ since }) => since <= clock)?.minutes ?? 0
}

/** Each opening in a week: how long it lasts, and how long ago it last began by the wall clock, in seconds. */
function openings(
  window: MaintenanceWindow,
  clock: number,
): readonly { readonly day: number; readonly from: number; readonly length: number; readonly age: number }[] {
  const { periods = [{ ...window, days: everyDay }], offsets = [] } = window.weekly ?? {}
  const local = clock + 60 * offsetAt(offsets, clock) - firstMonday
  return periods.flatMap(({ days, from, until }) =>
    days.map((day) => ({
      day,
      from,
      length: 60 * (until - from) + (until > from ? 0 : daySeconds),
      age: (local - day * daySeconds - 60 * from + 2 * weekSeconds) % weekSeconds,
    })),
  )
}

/** Whether nodes may reboot at this time. */
export function isOpen(window: MaintenanceWindow | null, clock: number): boolean {
  return window === null || openings(window, clock).some(({ age, length }) => age < length)
}

/** Seconds until the window may next open or close; infinite without one. */
export function untilWindowChanges(window: MaintenanceWindow | null, clock: number): number {
  if (window === null) return Number.POSITIVE_INFINITY
  const shift = window.weekly?.offsets.find(({ since }) => since > clock)?.since ?? Number.POSITIVE_INFINITY
  const edges = openings(window, clock).map(({ age, length }) => (age < length ? length : weekSeconds) - age)
  return Math.min(shift - clock, ...edges)
}

/** When a closed window opens, such as `at 22:00 UTC` or `on Saturday at 22:00 Europe/Berlin`. */
export function nextOpeningText(window: MaintenanceWindow, clock: number): string {
  const [next] = openings(window, clock).toSorted((a, b) => b.age - a.age)
  return window.weekly === undefined || next === undefined
    ? `at ${clockText(window.from)} UTC`
    : `on ${dayNames[next.day]} at ${clockText(next.from)} ${window.weekly.zone}`
}

/** As `--window` takes it, such as `Mon-Fri 22:00-04:00 Europe/Berlin`. */
export function weeklyText({ periods, zone }: WeeklyWindow): string {
  const texts = periods.map(
    ({ days, from, until }) => `${daysText(days)} ${clockText(from)}-${clockText(until || minutesOfDay)}`,
  )
  return `${texts.join('; ')} ${zone}`
}

function daysText(days: readonly number[]): string {
  if (days.length === everyDay.length) return 'daily'
  const firsts = days.filter((day) => !days.includes(day - 1))
  const lasts = days.filter((day) => !days.includes(day + 1))
  return firsts
    .map((first, index) =>
      [...new Set([first, lasts[index] ?? first])].map((day) => dayNames[day]?.slice(0, 3)).join('-'),
    )
    .join(',')
}

/** A minute of the day as people write it. */
export function clockText(minute: number): string {
  const two = (value: number): string => String(value).padStart(2, '0')
  return `${two(Math.floor(minute / 60))}:${two(minute % 60)}`
}
