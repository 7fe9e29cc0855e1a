import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { vmUntil } from './machines.ts'

/** Follows a machine's serial console from now on. Each call waits for a pattern, and returns all text since the beginning. */
export function watchConsole(
  lab: VmLab,
  machine: string,
): (pattern: RegExp, seconds?: number) => Promise<string> {
  const start = lab.console(machine).length
  return (pattern, seconds = 240) =>
    vmUntil(lab, `the console shows ${pattern}`, seconds, () => {
      const text = lab.console(machine).slice(start)
      return pattern.test(text) ? text : undefined
    })
}
