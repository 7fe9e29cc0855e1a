import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'

/** Factor for the durations of k3s: 1 is k3s' own pace, tests use less, emulated machines more. */
const timeScale = Number(process.env['K3S_CONTRACT_TIME_SCALE'] ?? '1')

/** A duration of k3s at the pace of this run, at least `floorMs`. */
export function scaled(durationMs: number, floorMs = 50): number {
  return Math.max(floorMs, Math.round(durationMs * timeScale))
}

/**
 * An interval of something that a server does all the time. It shrinks only below half of k3s' pace: until then, a shorter
 * one would cost more processor time than it saves waiting.
 */
export function pollInterval(durationMs: number, floorMs?: number): number {
  return scaled(timeScale < 1 ? durationMs * Math.min(2, 1 / timeScale) : durationMs, floorMs)
}

/** Sleeps for a duration of k3s. */
export function pause(durationMs: number): Promise<void> {
  return delay(scaled(durationMs))
}

/** Sleeps for a duration of k3s, or until `signal` aborts. */
export function interruptible(durationMs: number, signal: AbortSignal): Promise<void> {
  return sleep(scaled(durationMs), signal)
}

/** Sleeps for this real time, or until `signal` aborts. */
export async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => undefined)
}

/** With the node's own address instead of 127.0.0.1, several nodes can share one network stack in a test. */
export const loopback: string = process.env['K3S_CONTRACT_LOOPBACK'] ?? '127.0.0.1'

/** The directory of Kubernetes' own programs. With one, the double runs them in place of its imitations (upstream/). */
export const kubernetes: string = process.env['K3S_CONTRACT_KUBERNETES'] ?? ''
export const runsPods: boolean = kubernetes !== ''

/** Repeats an action until `signal` aborts, and logs its failures. */
export async function every(
  intervalMs: number,
  signal: AbortSignal,
  action: () => Promise<void>,
): Promise<void> {
  // A signal of its own: Node warns of more than ten listeners on one.
  const own = AbortSignal.any([signal])
  while (!own.aborted) {
    await action().catch((error: unknown) => {
      if (!own.aborted) log('warning', error instanceof Error ? error.message : String(error))
    })
    await sleep(intervalMs, own)
  }
}

/** Repeats an action until it has worked once, or `signal` aborts. Logs each new reason after `prefix`. */
export async function untilDone(
  prefix: string,
  action: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  let reason = ''
  while (!signal.aborted) {
    try {
      await action()
      return
    } catch (error) {
      if (error instanceof Fatal) throw error
      const last = reason
      reason = error instanceof Error ? error.message : String(error)
      if (reason !== last) log('info', `${prefix}: ${reason}`)
      await interruptible(1_000, signal)
    }
  }
}

/** One line in k3s' style on stderr. */
export function log(level: 'info' | 'warning' | 'error' | 'fatal', message: string): void {
  const time = new Date().toISOString()
  process.stderr.write(`time="${time}" level=${level} msg=${JSON.stringify(message)}\n`)
}

/** An error that ends the process, as k3s' fatal errors do; the supervisor starts it again. */
export class Fatal extends Error {
  override readonly name = 'Fatal'
}

/**
 * A part of k3s that ended by itself. Then k3s stops in order, and its exit code is 0: only a line of its log says why (k3s
 * pkg/signals RequestShutdown).
 */
export class Shutdown extends Error {
  override readonly name = 'Shutdown'
}

/** The file's text, or undefined. */
export function read(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return undefined
  }
}

/** Writes a file and its directories. */
export function write(path: string, content: string, mode = 0o600): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  writeFileSync(path, content, { mode })
}

/** A power cut must not leave an empty file, which the next start could not parse. */
export function writeJson(path: string, value: object): void {
  write(`${path}.part`, JSON.stringify(value))
  renameSync(`${path}.part`, path)
}

/** Runs openssl. Throws what it printed if it fails. */
export function openssl(args: readonly string[], input = ''): string {
  const result = spawnSync('openssl', args, { input, encoding: 'utf8' })
  if (result.status === 0) return result.stdout
  throw new Fatal(`openssl ${args[0] ?? ''}: ${result.stderr || String(result.error)}`)
}
