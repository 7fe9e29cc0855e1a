import { accessSync, constants, mkdirSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { giveToSudoUser } from '../system/sudo-user.ts'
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

export function giveToCaller(paths: readonly string[], { environment }: Terminal): void {
  giveToSudoUser(paths, environment)
}
