import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RunProgram } from '../../core/ports.ts'
import { exists } from '../../system/files.ts'
import { systemPaths } from '../model/layout.ts'

/** Services that have not stopped by then never will. */
const shutdownMsMax = 10 * 60_000
const retryMs = 10_000

/** A reboot of this machine. Once begun, it continues even if this process is restarted. */
export class MachineReboot {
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

  /** Reboots, and never returns. Forces the reboot if services do not stop. */
  async perform(): Promise<never> {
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
 * The program that reboots the machine. Below a root directory it is that root's own, so that a lab host can never reboot
 * the real machine.
 */
export function systemctlOf(root: string): string {
  return root === '' ? 'systemctl' : join(root, '/usr/bin/systemctl')
}
