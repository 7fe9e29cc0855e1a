import { messageOf, MusterError } from '../../../errors/index.ts'

/** Whether a retry would end the same way. */
export function isRefusal(error: unknown): error is MusterError {
  return error instanceof MusterError && (error.code === 'ERR_APP_REFUSED' || error.code === 'ERR_APP_DISK')
}

/** The cause of an error, to be part of a sentence. */
export function causeOf(error: unknown): string {
  const text = isRefusal(error) ? String(error.details['detail'] ?? error.message) : messageOf(error)
  return text.replace(/\.$/, '').replace(/^(The|There|Cannot|No|Not) /, (word) => word.toLowerCase())
}
