// Proves that a maintenance window means what was typed, by the wall clock of its zone.
import { beforeAll, expect, it, vi } from 'vitest'
import { parseWindow } from '../../src/client/rollout/window.ts'
import { isOpen, nextOpeningText, untilWindowChanges, weeklyText } from '../../src/core/model/window.ts'

beforeAll(() => void vi.useFakeTimers({ now: Date.UTC(2027, 0, 15), toFake: ['Date'] }))
const at = (time: string): number => Date.parse(time) / 1_000

it.each([
  ['mon..fri 22:00 – 4:00 Europe/Berlin', 'Mon-Fri 22:00-04:00 Europe/Berlin'],
  ['Saturday, Sunday 00:00-24:00 UTC', 'Sat-Sun 00:00-24:00 UTC'],
  ['Fri-Mon 1:00-2:00 America/Port-au-Prince', 'Mon,Fri-Sun 01:00-02:00 America/Port-au-Prince'],
  ['weekdays 22:00-04:00; Sun Asia/Kolkata', 'Mon-Fri 22:00-04:00; Sun 00:00-24:00 Asia/Kolkata'],
  ['Tue 1:00-2:00,13:00-14:00, We 3:00-4:00 UTC', 'Tue 01:00-02:00; Tue 13:00-14:00; Wed 03:00-04:00 UTC'],
  ['22:00-04:00 Europe/London', 'daily 22:00-04:00 Europe/London'],
])('reads %s', (text, shown) => {
  expect(weeklyText(parseWindow(text)!.weekly!)).toBe(shown)
  expect(parseWindow(shown)).toEqual(parseWindow(text))
})

it('writes daily hours in UTC', () => {
  expect(parseWindow('22:00-04:00 UTC', 300)).toEqual({ from: 1_320, until: 240 })
})

it.each([
  '',
  'UTC',
  '22:00-04:00 Sat',
  'Mon-Fri; 22:00-04:00',
  'S 1:00-2:00',
  'Sat 22:00',
  'Sat 1:00-2:00 BST',
  'Sat Europe/Berln',
  'Sat UTC+2',
  'Sat;'.repeat(15),
])("refuses '%s'", (text) => {
  expect(() => parseWindow(text)).toThrow('--window')
})

it('names the next opening', () => {
  const window = parseWindow('Mon,Fri 22:00-04:00 Asia/Tokyo')!
  expect(nextOpeningText(window, at('2027-01-16T12:00+09:00'))).toBe('on Monday at 22:00 Asia/Tokyo')
})

it.each([
  'Europe/Berlin',
  'America/Santiago',
  'Australia/Lord_Howe',
  'Africa/Casablanca',
  'Pacific/Kiritimati',
  'America/St_Johns',
])('opens and closes with the clocks of %s, many years on', (timeZone) => {
  const window = parseWindow(`Sat 23:30-02:30 ${timeZone}`)
  const format = new Intl.DateTimeFormat('en-GB', {
    timeZone,
    weekday: 'short',
    hour: '2-digit',
    minute: '2-digit',
  })
  const expected = (clock: number): boolean =>
    /Sat,? 23:[345]|Sun,? 0([01]|2:[012])/.test(format.format(clock * 1_000))
  let openings = 0
  for (let clock = at('2045-01-03'); clock < at('2046-01-03'); clock += untilWindowChanges(window, clock)) {
    const open = isOpen(window, clock)
    expect([expected(clock), expected(clock + untilWindowChanges(window, clock) - 1)]).toEqual([open, open])
    if (open) openings++
  }
  expect(openings).toBeGreaterThanOrEqual(52)
})
