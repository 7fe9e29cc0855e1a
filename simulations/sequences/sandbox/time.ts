import { AsyncLocalStorage } from 'node:async_hooks'
import os from 'node:os'
import timers from 'node:timers/promises'
import type { Random } from '../../../src/core/model/random.ts'
import { stream } from '../../kernel/streams.ts'
import { Timeline } from '../../kernel/timeline.ts'
import { replace } from './replace.ts'

/** Every sequence begins at this date. */
export const firstDateMs: number = Date.UTC(2030, 0, 1, 8)

const running = new AsyncLocalStorage<Process>()
const realImmediate = setImmediate

/** An agent, a command or the test itself. All I/O is synchronous, so a process that gets no more timers is dead. */
export class Process {
  readonly timeline: Timeline
  readonly random: Random
  readonly startedAt: number
  readonly onKill = new Set<() => void>()
  isAlive = true

  constructor(timeline: Timeline, random: Random) {
    this.timeline = timeline
    this.random = random
    this.startedAt = timeline.now
  }

  static get current(): Process {
    return running.getStore()!
  }

  fork(): Process {
    return new Process(this.timeline, stream(this.random.next(), 'process'))
  }

  run<T>(work: () => T): T {
    return running.run(this, work)
  }

  after(ms: number, job: () => void): void {
    this.timeline.after(ms, () => this.isAlive && this.run(job))
  }

  kill(): void {
    this.isAlive = false
    for (const job of this.onKill) job()
  }
}

/** Runs `main` on a new timeline. Between two timers, all promises that can settle do. */
export function inVirtualTime<T>(seed: number, main: () => Promise<T>): Promise<T> {
  const timeline = new Timeline()
  let isOver = false
  const step = (): void => {
    if (isOver) return
    realImmediate(step)
    timeline.step(timeline.now + 1_000)
  }
  // Node runs all of these in one turn of its event loop, which saves system calls.
  for (let count = 0; count < 64; count++) realImmediate(step)
  return new Process(timeline, stream(seed, 'test')).run(main).finally(() => (isOver = true))
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => Process.current.after(ms, resolve))
}

class Timer {
  readonly #process = Process.current
  readonly #job: () => void
  readonly #ms: number
  #round = 0

  constructor(job: () => void, ms = 1) {
    this.#job = job
    this.#ms = Math.max(1, Math.ceil(ms))
    this.refresh()
  }

  refresh(): this {
    const round = ++this.#round
    this.#process.after(this.#ms, () => round === this.#round && this.#job())
    return this
  }

  close(): void {
    this.#round = Number.NaN
  }

  unref(): this {
    return this
  }
}

function uptimeMs(): number {
  const process = running.getStore()
  return process === undefined ? 0 : process.timeline.now - process.startedAt
}

class VirtualDate extends Date {
  constructor(...parts: [number?]) {
    super(...((parts.length === 0 ? [VirtualDate.now()] : parts) as [number]))
  }

  static override now(): number {
    return firstDateMs + (running.getStore()?.timeline.now ?? 0)
  }
}

/** From now on, every clock and timer is that of the calling `Process`. */
export function virtualiseTime(): void {
  replace(globalThis, {
    Date: VirtualDate,
    setTimeout: (job: (value: unknown) => void, ms: number, value: unknown) =>
      new Timer(() => job(value), ms),
    setInterval: (job: () => void, ms: number) => {
      const timer: Timer = new Timer(() => {
        timer.refresh()
        job()
      }, ms)
      return timer
    },
    setImmediate: (job: () => void) => new Timer(job),
    clearTimeout: (timer?: Timer) => timer?.close(),
    clearInterval: (timer?: Timer) => timer?.close(),
  })
  replace(performance, { now: uptimeMs })
  replace(os, { uptime: () => uptimeMs() / 1_000 })
  replace(AbortSignal, {
    timeout: (ms: number) => {
      const timeout = new AbortController()
      Process.current.after(ms, () => timeout.abort())
      return timeout.signal
    },
  })
  replace(timers, {
    setImmediate: () => sleep(0),
    setTimeout: (ms: number, value: unknown, { signal }: { signal?: AbortSignal } = {}) =>
      new Promise((resolve, reject) => {
        signal?.throwIfAborted()
        const abort = (): void => reject(signal?.reason as Error)
        signal?.addEventListener('abort', abort)
        Process.current.after(ms, () => {
          signal?.removeEventListener('abort', abort)
          resolve(value)
        })
      }),
  })
}
