import type { HealthObservation, HealthVerdict } from '../model/health.ts'
import { judgeHealth } from '../model/health.ts'
import type { HealthBaseline } from '../model/records.ts'

/** What the wait for a good boot needs. */
export interface HealthWait {
  readonly baseline: HealthBaseline | null
  readonly look: () => Promise<HealthObservation>
  /** Milliseconds of a monotonic clock. */
  readonly now: () => number
  readonly sleep: (milliseconds: number) => Promise<void>
  /** Called whenever what is awaited changes. */
  readonly say: (line: string) => void
  readonly timeoutMs: number
  /** How long it must stay good. An agent that keeps restarting does not. Default: 10 s. */
  readonly holdMs?: number
  readonly signal: AbortSignal
}

/** Time between two checks. It is longer on a slow machine, where each check costs the agent seconds. */
const pollIntervalMs = { min: 2_000, max: 10_000, perPoll: 4 } as const

/** How a boot is judged when the time is over. */
const ends = { enough: 'good', excused: 'open', waiting: 'bad' } as const

/** How the wait ended. */
export interface HealthOutcome extends HealthVerdict {
  /** `open`: this boot cannot be judged, or the wait was aborted. */
  readonly end: 'good' | 'bad' | 'open'
}

/**
 * Waits until the boot has been good for a while, or the time is over. An outage starts the time again, because k3s has
 * to recover from it, but the wait takes at most twice `timeoutMs`.
 */
export async function waitForHealth(wait: HealthWait): Promise<HealthOutcome> {
  const { holdMs = 10_000 } = wait
  const begunAt = wait.now()
  let excusedAt = begunAt
  let goodSince: number | undefined
  let lastLine = ''
  for (;;) {
    const startedAt = wait.now()
    const observation = await wait.look()
    const verdict = judgeHealth(observation, wait.baseline)
    if (observation.refusal !== undefined) return { ...verdict, end: 'bad' }
    const now = wait.now()
    const isExcused = verdict.verdict === 'excused'
    if (isExcused) excusedAt = now
    goodSince = verdict.verdict === 'good' ? (goodSince ?? now) : undefined
    if (goodSince !== undefined && now - goodSince >= holdMs) return { ...verdict, end: 'good' }
    const line =
      verdict.verdict === 'good'
        ? 'healthy; checking that it stays healthy'
        : `waiting for ${verdict.awaited}`
    if (line !== lastLine) wait.say(line)
    lastLine = line
    if (wait.signal.aborted) return { ...verdict, end: 'open' }
    const waitedMs = now - (isExcused ? begunAt : excusedAt)
    if (verdict.verdict !== 'good' && waitedMs >= wait.timeoutMs)
      return { ...verdict, end: ends[verdict.verdict] }
    const { min, max, perPoll } = pollIntervalMs
    await wait.sleep(Math.max(min, Math.min(max, perPoll * (now - startedAt))))
  }
}
