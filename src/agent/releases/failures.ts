import type { Installed } from '../../core/ports.ts'
import type { ErrorCode } from '../../errors/index.ts'
import { MusterError } from '../../errors/index.ts'

/** They pass by themselves, or when somebody else is done. */
const passing: readonly ErrorCode[] = ['ERR_IMAGES_BUSY', 'ERR_RELEASE_NOT_READY', 'ERR_SLOT_BUSY']

/**
 * What a failed attempt says about a machine: it cannot have the release, or only not yet.
 * @param lack what other machines did not send; empty: nothing
 */
export function failureOf(error: unknown, lack: string): Installed {
  if (lack !== '') return { state: 'getting', detail: lack }
  const isFinal = error instanceof MusterError && !passing.includes(error.code)
  return { state: isFinal ? 'unable' : 'getting', detail: reasonOf(error) }
}

const retryMsMin = 10_000
/** Somebody may have made room, or have replaced the disk. */
const retryMsMax = 600_000

/** Pause after so many failed attempts. */
export function retryMs(attempts: number): number {
  return Math.min(retryMsMax, retryMsMin * 2 ** attempts)
}

/** One sentence, without the advice that a command would give. */
export function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
