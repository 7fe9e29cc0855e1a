// Proves that the core's own calendar agrees with `Date`.
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { dateText } from '../../../src/core/planner/voucher-expiry.ts'

it('writes every date as Date does', () => {
  fc.assert(
    fc.property(fc.integer({ min: 0, max: 200_000_000_000 }), (seconds) => {
      expect(dateText(seconds)).toBe(
        `${new Date(seconds * 1_000).toISOString().slice(0, 16).replace('T', ' ')} UTC`,
      )
    }),
  )
})
