const daySeconds = 86_400

/** A time in seconds since 1970 as `2027-01-31 08:05 UTC`. The core has no `Date`. */
export function dateText(seconds: number): string {
  const whole = Math.max(0, Math.floor(seconds))
  // The calendar repeats every 400 years.
  const cycles = Math.floor(whole / daySeconds / 146_097)
  let day = Math.floor(whole / daySeconds) - cycles * 146_097
  let year = 1_970 + 400 * cycles
  let month = 0
  for (; day >= daysOf(year, month); month = (month + 1) % 12) {
    day -= daysOf(year, month)
    if (month === 11) year++
  }
  const minutes = Math.floor((whole % daySeconds) / 60)
  return `${year}-${two(month + 1)}-${two(day + 1)} ${two(Math.floor(minutes / 60))}:${two(minutes % 60)} UTC`
}

function daysOf(year: number, month: number): number {
  const isLeap = year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0)
  return [31, isLeap ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month] ?? 31
}

function two(value: number): string {
  return String(value).padStart(2, '0')
}

/** Both dates of an expired voucher: a wrong clock ends a voucher just as time does. `until` may be unknown. */
export function expirySentence(until: number | undefined, clock: number): string {
  const now = `this machine's clock shows ${dateText(clock)}`
  return until === undefined
    ? `The voucher has expired: ${now}.`
    : `The voucher is valid until ${dateText(until)}, and ${now}.`
}

/** What to do first about an expired voucher. */
export const clockHint: string =
  'If the clock is wrong, set it (`date --set`) or give the machine access to an NTP server.'
