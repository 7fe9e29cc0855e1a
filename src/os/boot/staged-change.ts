import { actionFor, type ChangeAction, readConfig } from '../../config/index.ts'
import type { RolloutAction } from '../../core/model/rollout.ts'
import type { RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { systemctlOf } from '../install/machine-reboot.ts'
import type { HealthBaseline } from '../model/records.ts'
import { siteConfigOfMachine, type TriedConfig } from '../site-config/site-config.ts'
import { installedSources, placedSources } from './gather-config.ts'
import { readBoot } from './machine.ts'

// The agent's side of a change without a reboot. muster-reload.service does the work (reload.ts), because it may have to
// restart the agent, and to undo a change with which that does not start.

/** What the running system needs in order to have the configuration on its disk. Files may have been edited since the boot. */
export function pendingAction(root: string, tried?: TriedConfig): ChangeAction {
  const [before, after] = [placedSources(root), installedSources(root, tried).sources].map(
    (sources) => readConfig(sources, 'machine').config,
  )
  return before === undefined || after === undefined ? 'reboot' : actionFor(before, after, 'machine')
}

export class StagedChange {
  readonly #root: string
  readonly #run: RunProgram
  readonly #look: () => Promise<HealthBaseline>

  constructor(root: string, run: RunProgram, look: () => Promise<HealthBaseline>) {
    this.#root = root
    this.#run = run
    this.#look = look
  }

  async actionOf(): Promise<RolloutAction> {
    const staged = await siteConfigOfMachine(this.#root).staged()
    const action = staged && pendingAction(this.#root, staged)
    return action === 'nothing' ? 'live' : (action ?? 'reboot')
  }

  /** Throws ERR_RELEASE_NOT_READY. */
  async start(): Promise<void> {
    const site = siteConfigOfMachine(this.#root)
    await site.tryNext(readBoot(this.#root)?.boot.imageId ?? '', await this.#look())
    const failure = await this.#startUnit()
    if (failure === undefined) return
    await site.withdraw()
    throw new MusterError('ERR_RELEASE_NOT_READY', {
      detail: `muster-reload.service does not start: ${failure}`,
    })
  }

  /** The previous agent process may have ended in the middle of `start`. */
  async resume(): Promise<void> {
    const trial = (await siteConfigOfMachine(this.#root).records()).candidate?.trial
    if (trial?.starts === 0 && !trial.isUp) await this.#startUnit()
  }

  async #startUnit(): Promise<string | undefined> {
    const { exitCode, stderr } = await this.#run([
      systemctlOf(this.#root),
      'start',
      '--no-block',
      'muster-reload.service',
    ]).catch((error: unknown) => ({ exitCode: 1, stderr: String(error) }))
    return exitCode === 0 ? undefined : stderr.trim()
  }
}
