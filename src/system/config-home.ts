import { homedir } from 'node:os'
import { join } from 'node:path'
import { readIfPossible } from './files.ts'
import type { Environment } from './proxy.ts'

/** The user's `~/.config/muster`. It is the same with and without sudo. */
export function configHome({ SUDO_USER, HOME, XDG_CONFIG_HOME }: Environment): string {
  const caller = process.getuid?.() === 0 ? SUDO_USER : undefined
  const account =
    caller &&
    readIfPossible('/etc/passwd')
      ?.split('\n')
      .find((line) => line.startsWith(`${caller}:`))
  const home = account?.split(':')[5] || HOME || homedir()
  return join(XDG_CONFIG_HOME || join(home, '.config'), 'muster')
}
