import type { Installed } from '../../../core/ports.ts'
import type { ErrorCode } from '../../../errors/index.ts'
import { messageOf, MusterError } from '../../../errors/index.ts'
import type { Backoff } from '../../../system/backoff.ts'

/** Errors that clear up without intervention. */
const transient: readonly ErrorCode[] = ['ERR_IMAGES_BUSY', 'ERR_RELEASE_NOT_READY', 'ERR_SLOT_BUSY']

/**
 * Turns a failed attempt into a state: `unable` if it needs intervention, `getting` if a retry may succeed.
 * @param downloadError why the download from peers failed; empty if it did not
 */
export function failureOf(error: unknown, downloadError: string): Installed {
  if (downloadError !== '') return { state: 'getting', detail: downloadError }
  const isFinal = error instanceof MusterError && !transient.includes(error.code)
  return { state: isFinal ? 'unable' : 'getting', detail: messageOf(error) }
}

/** Retries never stop: an operator may have freed space or replaced the disk. */
export const retries: Backoff = { firstMs: 10_000, maxMs: 600_000 }
