import { accessSync, constants, lchownSync, mkdirSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Terminal } from './command.ts'

/** Creates the directory for a build's results. Throws the system's error if it is not writable. */
export function makeOutput(directory: string, terminal: Terminal): void {
  const first = mkdirSync(resolve(directory), { recursive: true })
  const made: string[] = []
  if (first !== undefined)
    for (let path = resolve(directory); path.length >= first.length; path = dirname(path)) made.unshift(path)
  giveToCaller(made, terminal)
  accessSync(directory, constants.W_OK)
}

/** Under sudo, gives the calling user what was created in their own directories. List a directory before its files. */
export function giveToCaller(paths: readonly string[], { environment }: Terminal): void {
  if (process.getuid?.() !== 0) return
  for (const path of paths) {
    const { uid, gid } = statSync(dirname(path))
    if (String(uid) === environment['SUDO_UID']) lchownSync(path, uid, gid)
  }
}
