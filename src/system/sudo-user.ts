import { lchownSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Environment } from './proxy.ts'

/** The id of the user who has called sudo; undefined without sudo. */
export function sudoUser({ SUDO_UID: id }: Environment): number | undefined {
  return process.getuid?.() === 0 && id ? Number(id) : undefined
}

/** Under sudo, gives the calling user what was created in their own directories. List a directory before its files. */
export function giveToSudoUser(paths: readonly string[], environment: Environment): void {
  const user = sudoUser(environment)
  if (user === undefined) return
  for (const path of paths) {
    const { uid, gid } = statSync(dirname(path))
    if (uid === user) lchownSync(path, uid, gid)
  }
}
