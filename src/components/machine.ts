import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { runProgram } from '../adapters/exec.ts'
import { createDiskProbe } from '../adapters/machine/disks.ts'
import type { AgentConfig, ChangeAction } from '../config/index.ts'
import type { DiskProbe, LanLinks } from '../core/model/machine-ports.ts'
import { type Hardware, readHardware } from '../system/hardware.ts'
import { machineMarks } from '../system/machine-marks.ts'

/** The hardware below the agent. */
export interface MachinePorts {
  hardware(): Hardware
  readonly disks: DiskProbe
  /** Undefined without the muster OS. */
  readonly openLan: (() => Promise<LanLinks>) | undefined
  /** What the running system needs for the configuration on its disk. */
  pendingAction(): Promise<ChangeAction>
  locate(
    seconds: number,
    signal: AbortSignal,
  ): Promise<{ readonly signals: readonly string[]; readonly ended: Promise<unknown> }>
}

export function createMachinePorts(root: string, { stateDirectory }: AgentConfig): MachinePorts {
  const hasImage = existsSync(join(root, machineMarks.boot))
  return {
    hardware: () => readHardware(root, stateDirectory),
    disks: createDiskProbe(root, join(root, stateDirectory), runProgram),
    openLan: hasImage
      ? async () => (await import('../os/boot/lan-links.ts')).lanLinks(root, runProgram)
      : undefined,
    pendingAction: async () =>
      hasImage ? (await import('../os/boot/staged-change.ts')).pendingAction(root) : 'nothing',
    locate: async (seconds, signal) =>
      (await import('../adapters/machine/locate.ts')).locate(root, runProgram, seconds, signal),
  }
}
