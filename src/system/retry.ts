import { setTimeout as sleep } from 'node:timers/promises'
import { Refusal } from './refusal.ts'
import { connectionFault } from './tunnel.ts'

// When a request to a server outside the cluster is repeated. Longer outages are left to the loop or the user that asked.

/** Statuses after which the same request may succeed. */
export const transientStatuses: readonly number[] = [408, 429, 500, 502, 503, 504]

/** Pauses before the retries of a request. */
export const retryPausesMs: readonly number[] = [500, 2_000, 5_000]

/** A transfer that has begun has more to lose. It outlasts the reboot of a router. */
export const resumePausesMs: readonly number[] = [...retryPausesMs, 15_000, 30_000, 60_000, 60_000]

/** A longer `Retry-After` is reported instead of awaited. */
export const retryAfterMsMax = 60_000

const resets = ['ECONNRESET', 'EPIPE', 'ECONNABORTED']

/** In a first request, these more often mean a wrong URL or a machine that is offline, which is reported immediately. */
const outages = [
  'ECONNREFUSED',
  'ETIMEDOUT',
  'ENETDOWN',
  'ENETUNREACH',
  'EHOSTDOWN',
  'EHOSTUNREACH',
  'EADDRNOTAVAIL',
  'ENOTFOUND',
  'EAI_AGAIN',
]

export interface Retries {
  readonly signal: AbortSignal
  /** Receives one line before each wait for a retry. */
  readonly say?: ((line: string) => void) | undefined
  /** Whether the server has answered an earlier request of this transfer. */
  readonly hasBegun?: boolean
}

/** Repeats a request while the server is busy or the link breaks. If `signal` ends a pause, the last error is thrown. */
export async function withRetries<T>(attempt: () => Promise<T>, retries: Retries): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      return await attempt()
    } catch (error) {
      await pauseAfter(error, failures, retries)
    }
  }
}

/** Waits before the next attempt, or throws the error if there is to be none. */
export async function pauseAfter(error: unknown, failures: number, retries: Retries): Promise<void> {
  const { signal, say, hasBegun = false } = retries
  const afterMs = error instanceof Refusal ? error.afterMs : undefined
  const ownMs = (hasBegun ? resumePausesMs : retryPausesMs)[failures] ?? Number.POSITIVE_INFINITY
  const pauseMs = Math.max(afterMs ?? 0, ownMs)
  if (pauseMs <= retryAfterMsMax && !signal.aborted && mayPass(error, hasBegun)) {
    say?.(`${connectionFault(error)}; retrying in ${Math.ceil(pauseMs / 1_000)} s`)
    if (await sleptThrough(pauseMs, signal)) return
  }
  if (afterMs) (error as Refusal).message += `; it asks to retry in ${Math.ceil(afterMs / 1_000)} s`
  throw error
}

function sleptThrough(ms: number, signal: AbortSignal): Promise<boolean> {
  return sleep(ms, true, { signal }).catch(() => false)
}

/** Whether an error, or its cause, is that of a busy server or a bad link. */
export function mayPass(error: unknown, hasBegun = true): boolean {
  if (error instanceof Refusal) return error.afterMs !== undefined || transientStatuses.includes(error.status)
  if (!(error instanceof Error)) return false
  const { code = '' } = error as NodeJS.ErrnoException
  return resets.includes(code) || (hasBegun && outages.includes(code)) || mayPass(error.cause, hasBegun)
}
