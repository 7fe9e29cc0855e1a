// Proves which time follows from any set of clocks, and what a wrong or lying node cannot do to it.
import fc from 'fast-check'
import { expect, it } from 'vitest'
import type { ClockQuality, ClockReport, ClockSurvey } from '../../../src/core/model/time-choice.ts'
import { chooseTime, clockQualities, isBinding } from '../../../src/core/model/time-choice.ts'

const yearMs = 365 * 24 * 3_600_000
const builtAtMs = Date.UTC(2026, 0, 1)
const rightMs = builtAtMs + yearMs

function clock(timeMs: number, quality: ClockQuality = 'kept', isConfirmed = false): ClockReport {
  return { timeMs, quality, isConfirmed }
}

function survey(
  voters: readonly ClockReport[],
  workers: readonly ClockReport[] = [],
  voterCount = voters.length,
): ClockSurvey {
  return { voters, workers, voterCount, builtAtMs }
}

const anyTime = fc.oneof(
  fc.integer({ min: 0, max: builtAtMs + 80 * yearMs }),
  fc.constantFrom(0, builtAtMs, rightMs, rightMs + 3_000, rightMs + 2 * yearMs),
)
const clocksOf = (...qualities: readonly ClockQuality[]): fc.Arbitrary<ClockReport> =>
  fc.record({ timeMs: anyTime, quality: fc.constantFrom(...qualities), isConfirmed: fc.boolean() })
const anyClock = clocksOf(...clockQualities)
const anyClocks = fc.array(anyClock, { maxLength: 6 })
const withoutNtp = fc.array(clocksOf('kept', 'estimated'), { maxLength: 6 })

it('is a time that some clock shows, not before the build and not decades after it', () => {
  fc.assert(
    fc.property(anyClocks, anyClocks, (voters, workers) => {
      const choice = chooseTime(survey(voters, workers))
      fc.pre(choice !== undefined)
      expect([...voters, ...workers].map(({ timeMs }) => timeMs)).toContain(choice.timeMs)
      expect(choice.timeMs).toBeGreaterThanOrEqual(builtAtMs)
      expect(choice.timeMs).toBeLessThanOrEqual(builtAtMs + 20 * yearMs)
    }),
  )
})

it('does not depend on the order of the answers', () => {
  fc.assert(
    fc.property(anyClocks, anyClocks, (voters, workers) => {
      expect(chooseTime(survey(voters.toReversed(), workers.toReversed()))).toEqual(
        chooseTime(survey(voters, workers)),
      )
    }),
  )
})

it('is that of the only voter with NTP, whatever all others say', () => {
  fc.assert(
    fc.property(withoutNtp, anyClocks, (voters, workers) => {
      const choice = chooseTime(survey([...voters, clock(rightMs, 'synchronised')], workers))
      expect(choice).toEqual({ timeMs: rightMs, source: 'ntp', isCertain: true })
    }),
  )
})

it('is that of a majority of the voters, whatever the other voters without NTP and one lying worker say', () => {
  fc.assert(
    fc.property(withoutNtp, withoutNtp, anyClock, (wrong, workers, liar) => {
      const right = Array.from({ length: wrong.length + 1 }, () => clock(rightMs))
      const choice = chooseTime(survey([...wrong, ...right], [...workers, liar]))
      expect(choice).toEqual({ timeMs: rightMs, source: 'voters', isCertain: true })
    }),
  )
})

it('where no voter knows the time, one worker never moves it back, nor past a worker that is right', () => {
  const voters = [clock(builtAtMs, 'estimated'), clock(rightMs - 60_000, 'estimated')]
  fc.assert(
    fc.property(anyClock, (liar) => {
      expect(chooseTime(survey(voters, [liar]))?.timeMs).toBeGreaterThanOrEqual(rightMs - 60_000)
      expect(chooseTime(survey(voters, [liar, clock(rightMs)]))?.timeMs).toBeLessThanOrEqual(rightMs)
    }),
  )
})

it('stays the same while clocks without NTP are set to it, one by one', () => {
  fc.assert(
    fc.property(fc.array(clocksOf('kept'), { minLength: 1, maxLength: 7 }), fc.nat(), (voters, which) => {
      const choice = chooseTime(survey(voters))
      fc.pre(choice !== undefined && voters.every(({ isConfirmed }) => !isConfirmed))
      expect(chooseTime(survey(voters.with(which % voters.length, clock(choice.timeMs))))?.timeMs).toBe(
        choice.timeMs,
      )
    }),
  )
})

it('follows two workers with NTP, but not one', () => {
  const ahead = [clock(rightMs + 2 * yearMs)]
  const ntp = clock(rightMs, 'synchronised')
  expect(chooseTime(survey(ahead, [ntp]))?.source).toBe('voters')
  expect(chooseTime(survey(ahead, [ntp, ntp]))).toMatchObject({ timeMs: rightMs, source: 'ntp' })
})

it('of two voters that differ, takes the confirmed one, and otherwise the earlier', () => {
  const [early, late] = [clock(rightMs), clock(rightMs + yearMs)]
  expect(chooseTime(survey([late, early], [], 3))).toMatchObject({ timeMs: rightMs, isCertain: false })
  expect(chooseTime(survey([{ ...late, isConfirmed: true }, early], [], 3))?.timeMs).toBe(late.timeMs)
})

it('binds a clock that kept the time only with a majority of the voters, and no clock before the wait is over', () => {
  const minority = survey([clock(rightMs)], [], 3)
  const choice = chooseTime(minority)!
  expect(isBinding(choice, 'kept', minority, true)).toBe(false)
  expect(isBinding(choice, 'estimated', minority, false)).toBe(false)
  expect(isBinding(choice, 'estimated', minority, true)).toBe(true)
})
