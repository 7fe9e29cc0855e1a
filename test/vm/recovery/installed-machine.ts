import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { hasPower } from '../../../src/lab/vm/state.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { isoOf } from '../support/images.ts'
import { installFromHere } from '../support/installed-lab.ts'
import { mustExec, reached } from '../support/machines.ts'
import { becomesGood } from '../support/slots.ts'

/**
 * The only machine of a lab, as a cluster of one on image A. The first scenario that needs it installs and boots it, and
 * saves a copy of its disk. The others begin with that copy, so each can run alone.
 */
export class InstalledMachine {
  readonly #lab: VmLab

  constructor(lab: VmLab) {
    this.#lab = lab
  }

  get machineId(): string {
    return readFileSync(this.#idFile, 'utf8').trim()
  }

  /** Leaves it ready, after one boot. A machine that is still on is taken as it is, which saves that boot. */
  async switchOn(): Promise<void> {
    if (!existsSync(this.#idFile)) await this.#install()
    if (hasPower(this.#lab.machines[0]!)) return
    await this.reset()
    await this.#boot()
  }

  /** Leaves it off, with the saved disk and an empty console. */
  async reset(): Promise<void> {
    if (!existsSync(this.#idFile)) await this.#install()
    await this.#lab.cut('m1')
    // Scenarios count the boots on the console.
    rmSync(this.#lab.paths('m1').console, { force: true })
    for (const file of this.#files) copySparsely(`${file}.saved`, file)
  }

  /** It is written last, so it also says that the copy is complete. */
  get #idFile(): string {
    return join(this.#lab.state.directory, 'machine-id')
  }

  get #files(): readonly string[] {
    const { disk, variables } = this.#lab.paths('m1')
    return [disk, variables]
  }

  async #install(): Promise<void> {
    const lab = this.#lab
    installFromHere(lab, isoOf('a'))
    await this.#boot()
    const machineId = await mustExec(lab, 'm1', ['sh', '-ec', 'sync; cat /etc/machine-id'])
    // The copy is what a power cut would leave now.
    await lab.pause('m1')
    for (const file of this.#files) copySparsely(file, `${file}.saved`)
    await lab.resume('m1')
    writeFileSync(this.#idFile, machineId)
  }

  async #boot(): Promise<void> {
    await this.#lab.start('m1')
    await becomesGood(this.#lab, 'm1', 'a', 1)
    await reached(this.#lab, 'ready', 480)
  }
}

function copySparsely(from: string, to: string): void {
  execFileSync('cp', ['--sparse=always', from, to])
}
