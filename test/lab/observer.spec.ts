// Proves that the observer of roll-outs finds what they must not do.
import { expect, it } from 'vitest'
import { timeFactor } from '../support/time-factor.ts'
import type { Seen } from './fixtures/api-observer.ts'
import { judgeLooks, type Look } from './support/observer.ts'

/** A look each second; a letter for each server: answers, silent, gone. */
const looks = (...seconds: readonly string[]): readonly Look[] =>
  seconds.map((letters, second) => {
    const kinds: Readonly<Record<string, Seen>> = { a: 'answers', s: 'silent', g: 'gone' }
    return {
      at: second * 1_000,
      seen: Object.fromEntries(Array.from(letters, (one, at) => [at, kinds[one]!])),
    }
  })

it('accepts that one server after the other is down, and an election', () => {
  const { faults, silenceSeconds } = judgeLooks(looks('aaa', 'gss', 'gss', 'gaa', 'aaa', 'aga', 'aaa'))
  expect({ faults, silenceSeconds }).toEqual({ faults: [], silenceSeconds: 3 })
})

it('finds two servers that are down at once, and a long silence', () => {
  expect(judgeLooks(looks('aaa', 'gga', 'aaa')).faults).toEqual([
    expect.stringContaining('0 and 1 were down'),
  ])
  const silent = Array.from({ length: 12 * timeFactor }, () => 'gss')
  expect(judgeLooks(looks('aaa', ...silent)).faults).toEqual([expect.stringContaining('the API was silent')])
  expect(judgeLooks([]).faults).toHaveLength(1)
})
