import { randomBytes } from 'node:crypto'
import { open, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { isCode, replaceFile, syncPath } from '../../system/files.ts'

/**
 * Streams into a file of mode 0600, which appears only if `write` succeeds. Throws ERR_BACKUP_WRITE, and what `write`
 * throws.
 */
export async function writeAtomically<T>(
  path: string,
  write: (append: (part: Uint8Array) => Promise<void>) => Promise<T>,
  temporary = `${path}.${randomBytes(4).toString('hex')}.part`,
): Promise<T> {
  const unwritable = (cause: unknown): never => {
    const detail = isCode(cause, 'ENOSPC', 'EDQUOT') ? 'the disk is full' : describeErrno(cause)
    throw new MusterError('ERR_BACKUP_WRITE', { path, detail }, { cause })
  }
  let isWritten = false
  const fill = async (): Promise<T> => {
    await rm(temporary, { force: true }).catch(unwritable)
    await using file = await open(temporary, 'wx', 0o600).catch(unwritable)
    const result = await write((part) => file.appendFile(part).catch(unwritable))
    await file.sync().catch(unwritable)
    isWritten = true
    return result
  }
  const result = await replaceFile(path, fill, temporary).catch((error: unknown) =>
    isWritten ? unwritable(error) : Promise.reject(error),
  )
  // Some network file systems cannot sync a directory.
  await syncPath(dirname(path)).catch(() => undefined)
  return result
}
