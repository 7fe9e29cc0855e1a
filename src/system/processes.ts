import { isCode, readIfPossible } from './files.ts'

/** Fields of /proc/PID/stat from `state` on. The command before them may contain any character, even `)`. */
export function statFields(pid: number): string[] | undefined {
  const text = readIfPossible(`/proc/${pid}/stat`)
  return text?.slice(text.lastIndexOf(')') + 2).split(' ')
}

/** Sends a signal. Returns false if the process no longer exists. */
export function signal(pid: number, name: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, name)
  } catch (error) {
    if (isCode(error, 'ESRCH')) return false
    throw error
  }
}
