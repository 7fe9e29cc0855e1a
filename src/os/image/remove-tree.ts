import { existsSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { MusterError } from '../../errors/index.ts'

/**
 * Removes a directory in which a Debian root was built. If a build is still running there or was killed, the machine's
 * own /proc, /sys and devices may be mounted inside, and removing the directory would reach them. Then this throws
 * ERR_IMAGE_COMMAND and removes nothing.
 */
export function removeTree(directory: string): void {
  if (!existsSync(directory)) return
  const mounts = mountsBelow(readFileSync('/proc/self/mounts', 'utf8'), realpathSync(directory))
  if (mounts.length > 0) {
    throw new MusterError('ERR_IMAGE_COMMAND', {
      command: `remove ${directory}`,
      detail: `a running or killed build has ${mounts.join(', ')} mounted; unmount them first`,
    })
  }
  rmSync(directory, { recursive: true, force: true })
}

/** Mount points at or below a directory, from a text in the format of /proc/self/mounts. */
export function mountsBelow(text: string, directory: string): string[] {
  return text
    .split('\n')
    .map((line) =>
      (line.split(' ')[1] ?? '').replaceAll(/\\(\d{3})/g, (_, octal: string) =>
        String.fromCodePoint(Number.parseInt(octal, 8)),
      ),
    )
    .filter((path) => path === directory || path.startsWith(`${directory}/`))
}
