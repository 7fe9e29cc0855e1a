import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RunProgram } from '../../core/ports.ts'
import { exists } from '../../system/files.ts'
import { systemPaths } from '../model/layout.ts'

/** Services have ended by then, or never will. */
const shutdownMsMax = 10 * 60_000
const retryMs = 10_000

/** A restart of this machine. Once begun, it goes on even if this process ends before the machine does. */
export class MachineRestart {
  readonly #run: RunProgram
  readonly #mark: string
  readonly #program: string

  constructor(run: RunProgram, root: string) {
    this.#run = run
    this.#mark = join(root, systemPaths.restarting)
    this.#program = systemctlOf(root)
  }

  isUnderWay(): Promise<boolean> {
    return exists(this.#mark)
  }

  async begin(): Promise<void> {
    await mkdir(dirname(this.#mark), { recursive: true })
    await writeFile(this.#mark, '')
  }

  async cancel(): Promise<void> {
    await rm(this.#mark, { force: true })
  }

  /** Ends with the machine. If services do not end, the restart does not wait for them for ever. */
  async carryOut(): Promise<never> {
    for (let options: readonly string[] = []; ; options = ['--force']) {
      const isAccepted = await this.#run([this.#program, 'reboot', ...options]).then(
        ({ exitCode }) => exitCode === 0,
        () => false,
      )
      await sleep(isAccepted ? shutdownMsMax : retryMs, undefined, { ref: false })
    }
  }
}

/**
 * The program that restarts a machine. A directory that stands for one has its own, or none: never may it restart the machine
 * around it.
 */
export function systemctlOf(root: string): string {
  return root === '' ? 'systemctl' : join(root, '/usr/bin/systemctl')
}
