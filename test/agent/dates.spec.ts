// Proves that each `since` of the API has its date beside it, and that the date of a moment stays the same.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Dates } from '../../src/agent/api/dates.ts'
import { realTime } from '../../src/system/time.ts'

beforeEach(() => void vi.useFakeTimers({ now: Date.parse('2026-01-02T03:04:05Z') }))
afterEach(() => void vi.useRealTimers())

it('dates every moment, however deep, and changes nothing else', () => {
  let now = 60_000
  const dates = new Dates({ ...realTime, now: () => now })
  const body = { now, waiting: [{ for: 'k3s', since: 55_000 }], plan: null, self: { since: 0, names: ['a'] } }
  const dated = {
    ...body,
    waiting: [{ for: 'k3s', since: 55_000, sinceTime: '2026-01-02T03:04:00.000Z' }],
    self: { since: 0, sinceTime: '2026-01-02T03:03:05.000Z', names: ['a'] },
  }
  expect(dates.addTo(body)).toEqual(dated)
  // Two clocks never advance quite alike.
  now += 10_007
  vi.advanceTimersByTime(10_000)
  expect(dates.addTo(body)).toEqual(dated)
  // Somebody set the machine's clock.
  vi.setSystemTime(Date.parse('2026-01-02T04:04:15Z'))
  expect(JSON.stringify(dates.addTo(body))).toContain('T04:0')
})
