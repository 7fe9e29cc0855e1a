import { MusterError } from '../../errors/index.ts'
import { describeErrno } from '../../errors/errno.ts'
import { isCode } from '../../system/files.ts'

/** Turns the error of a file system call into one that names the directory and what to do. */
export function stateError(directory: string, error: unknown): MusterError {
  if (error instanceof MusterError) return error
  if (isCode(error, 'ENOSPC', 'EDQUOT')) {
    return new MusterError('ERR_STATE_FULL', { path: directory }, { cause: error })
  }
  return new MusterError(
    'ERR_STATE_UNREADABLE',
    { path: directory, detail: describeErrno(error) },
    { cause: error },
  )
}
