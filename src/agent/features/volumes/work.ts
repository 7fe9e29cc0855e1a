import { statfs } from 'node:fs/promises'
import { MusterError, messageOf } from '../../../errors/index.ts'
import { aborted, type Time, within } from '../../../system/time.ts'

/** What every long task gets. */
export interface Work {
  readonly signal: AbortSignal
  /** Reports what it is waiting for. */
  readonly report: (message: string) => void
}

/** Takes care of the volumes of a node that leaves. Each step throws as soon as one that has to move cannot. */
export interface Evacuator {
  move(work: Work): Promise<void>
  /** Backs up those that stay, and returns a warning for each. */
  finish(work: Work): Promise<readonly string[]>
}

export function failure(
  detail: string,
  remedy = '`muster volume list` shows the state of every volume.',
): MusterError {
  return new MusterError('ERR_VOLUME', { detail, remedy })
}

/** An error as it is stored, or sent to another node. */
export interface Fault {
  readonly detail: string
  readonly remedy?: string | undefined
}

export function faultOf(error: unknown): Fault {
  if (!(error instanceof MusterError && error.code === 'ERR_VOLUME'))
    return { detail: messageOf(error).replace(/\.$/, '') }
  return { detail: String(error.details['detail']), remedy: String(error.details['remedy']) }
}

/** Runs a task, and `check` at intervals. If that throws, the task is aborted, and its end is awaited. */
export async function watched<T>(
  { time, everyMs, signal }: { readonly time: Time; readonly everyMs: number; readonly signal: AbortSignal },
  check: () => Promise<void>,
  task: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const stop = new AbortController()
  const result = task(AbortSignal.any([signal, stop.signal]))
  const ended = Promise.allSettled([result])
  while (!stop.signal.aborted && (await within(time, everyMs, ended)) === undefined)
    await check().catch((error: unknown) => stop.abort(error))
  await ended
  stop.signal.throwIfAborted()
  return result
}

/** Runs tasks that share a key one after the other. */
export class Locks {
  readonly #last = new Map<string, Promise<unknown>>()

  async hold<T>(keys: readonly string[], signal: AbortSignal, task: () => Promise<T>): Promise<T> {
    const before = Promise.all(keys.flatMap((key) => this.#last.get(key) ?? []))
    const { promise, resolve } = Promise.withResolvers<void>()
    const own = Promise.all([before, promise]).then(() => {
      for (const key of keys) if (this.#last.get(key) === own) this.#last.delete(key)
    })
    for (const key of keys) this.#last.set(key, own)
    const waited = new AbortController()
    try {
      await Promise.race([before, aborted(AbortSignal.any([signal, waited.signal]))])
      signal.throwIfAborted()
      return await task()
    } finally {
      waited.abort('over')
      resolve()
    }
  }
}

/** The size of a path's disk, and how much may be written before less than this percentage is free. */
export async function spaceAt(path: string, keepFree: number): Promise<{ total: number; spare: number }> {
  const { blocks, bavail, bsize } = await statfs(path)
  return { total: blocks * bsize, spare: (bavail - (blocks * keepFree) / 100) * bsize }
}
