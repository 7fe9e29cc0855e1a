import { AsyncLocalStorage } from 'node:async_hooks'
import { mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../../errors/index.ts'
import { isCode } from '../../system/files.ts'
import { giveToSudoUser } from '../../system/sudo-user.ts'

/** The other command may be asking for a passphrase. */
const patienceMs = 30_000
const retryMs = 25

const held = new AsyncLocalStorage<string>()

/**
 * Runs some work while a file in a private directory keeps others from running theirs. Where the file cannot be created,
 * nothing else can be written either, so the work runs without it. Throws ERR_SITE_FOLDER.
 */
export async function withLock<T>(directory: string, work: () => Promise<T>): Promise<T> {
  if (held.getStore() === directory) return work()
  const path = join(directory, 'lock')
  const isLocked = await acquire(directory, path)
  try {
    return await held.run(directory, work)
  } finally {
    if (isLocked) await rm(path, { force: true })
  }
}

async function acquire(directory: string, path: string): Promise<boolean> {
  for (const giveUpAt = performance.now() + patienceMs; ; await sleep(retryMs)) {
    try {
      if ((await mkdir(directory, { recursive: true, mode: 0o700 })) !== undefined)
        giveToSudoUser([directory], process.env)
      await writeFile(path, `${process.pid} ${hostname()}`, { flag: 'wx' })
      return true
    } catch (error) {
      if (!isCode(error, 'EEXIST') || (error as NodeJS.ErrnoException).syscall === 'mkdir') return false
    }
    if (await isAbandoned(path).catch(() => false)) await rm(path, { force: true })
    if (performance.now() >= giveUpAt) {
      const detail = 'another command is changing this folder. If none runs, delete this file'
      throw new MusterError('ERR_SITE_FOLDER', { path, detail })
    }
  }
}

/** Only a process of this computer can be checked. A copy of the folder has the lock, but not its holder. */
async function isAbandoned(path: string): Promise<boolean> {
  const [pid = '', host] = (await readFile(path, 'utf8')).split(' ')
  if (host !== hostname()) return Date.now() - (await stat(path)).mtimeMs > patienceMs / 2
  try {
    return !process.kill(Number(pid), 0)
  } catch (error) {
    return isCode(error, 'ESRCH')
  }
}
