// Senders share a link with an endless queue, in virtual time.
import { describe, expect, it } from 'vitest'
import { DelayWindow } from '../../../src/adapters/libp2p/delay-window.ts'

interface Link {
  readonly megabits: (now: number) => number
  readonly roundTripMs: (now: number) => number
  readonly senders: number
  readonly seconds: number
}

/** The share of the last quarter in which the link was busy, and its longest queue then. */
function play({ megabits, roundTripMs, senders, seconds }: Link): { used: number; queueMs: number } {
  const turns = Array.from({ length: senders }, () => ({ window: new DelayWindow(), now: 0, bytes: 0 }))
  let [freeAt, busyMs, queueMs] = [0, 0, 0]
  while (turns[0]!.now < seconds * 1_000) {
    const { window, now, bytes: acknowledged } = turns.shift()!
    window.noteAcknowledged(acknowledged, now)
    for (let bytes = window.allowance(now); bytes > 0; bytes = window.allowance(now)) {
      window.noteSent(bytes, now)
      const sendMs = bytes / (megabits(now) * 125)
      freeAt = Math.max(freeAt, now) + sendMs
      turns.push({ window, now: freeAt + roundTripMs(now), bytes })
      if (now < seconds * 750) continue
      busyMs += sendMs
      queueMs = Math.max(queueMs, freeAt - now)
    }
  }
  return { used: busyMs / (seconds * 250), queueMs }
}

const usual: Link = { megabits: () => 10, roundTripMs: () => 50, senders: 1, seconds: 400 }

describe('the window of a bulk transfer', () => {
  it.each<[string, Partial<Link>, number]>([
    ['a slow link', {}, 60],
    ['a LAN', { megabits: () => 1_000, roundTripMs: () => 0.2, seconds: 10 }, 10],
    ['a long, fast link', { megabits: () => 200, seconds: 10 }, 60],
    ['a shared link', { senders: 4 }, 90],
    ['a link that slows down', { megabits: (now) => (now < 200_000 ? 100 : 10) }, 60],
    ['a path that gets longer', { roundTripMs: (now) => (now < 100_000 ? 5 : 50) }, 60],
  ])('fills %s and keeps its queue short', (_, link, queueMsMax) => {
    const { used, queueMs } = play({ ...usual, ...link })
    expect(used).toBeGreaterThan(0.9)
    expect(queueMs).toBeLessThan(queueMsMax)
  })
})
