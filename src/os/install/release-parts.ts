import type { Release, ReleaseState, RolloutAction } from '../../core/model/rollout.ts'
import type { Installations, Installed, PrepareWork, Releases } from '../../core/ports.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import type { TextFile } from '../ports.ts'
import type { MachineReboot } from './machine-reboot.ts'

/** One kind of release on this machine. What it knows, it reads from the disk, so that every step can be repeated. */
export interface ReleasePart {
  /** How far the machine is with this release. */
  look(release: Release): Promise<Installed>
  /**
   * Writes and verifies the release without changing what boots next. Resumes after an interruption. If the release is
   * already here, makes sure that peers can download it from this node.
   */
  prepare(release: Release, work: PrepareWork): Promise<void>
  /** Makes a prepared release start at the next boot, on trial. Rejects only if it will not. */
  start(release: Release): Promise<void>
}

/** What `releasesOfMachine` needs. */
export interface ReleasePartsInit {
  readonly image: ReleasePart
  readonly config: ReleasePart
  /** Whether the running image or configuration is on trial, and may still be rolled back automatically. */
  readonly isOnTrial: () => Promise<boolean>
  readonly restart: Pick<MachineReboot, 'isUnderWay' | 'begin' | 'cancel' | 'perform'>
  /** Tries the staged configuration in the running system. Left out: every change is a reboot. */
  readonly reload?: { actionOf(): Promise<RolloutAction>; start(): Promise<void> }
  /** Names the last rolling restart for which this machine has rebooted. */
  readonly restarted: TextFile
  readonly say: (line: string) => void
}

/** The state of two releases is the first of their states in this list: `done` only if both are. */
const statePrecedence: readonly ReleaseState[] = [
  'foreign',
  'refused',
  'unable',
  'trial',
  'getting',
  'ready',
  'done',
]

/** Treats an image and a configuration as one release that a node stages and reboots into. */
export function releasesOfMachine(init: ReleasePartsInit): Omit<Installations, 'readChunk'> {
  const wanted = (releases: Releases): readonly { readonly part: ReleasePart; readonly release: Release }[] =>
    (['image', 'config'] as const).flatMap((kind) => {
      const release = releases[kind]
      return release === null ? [] : [{ part: init[kind], release }]
    })
  const isRestartDue = async ({ restart }: Releases): Promise<boolean> =>
    restart !== undefined && (await init.restarted.load()) !== restart
  return {
    async look(releases) {
      if ((await init.restart.isUnderWay()) || (await init.isOnTrial())) return { state: 'trial', detail: '' }
      const found: Installed[] = (await isRestartDue(releases)) ? [{ state: 'ready', detail: '' }] : []
      for (const { part, release } of wanted(releases)) found.push(await part.look(release))
      const [first] = found.toSorted(
        (a, b) => statePrecedence.indexOf(a.state) - statePrecedence.indexOf(b.state),
      )
      return first ?? { state: 'done', detail: '' }
    },
    async prepare(releases, work) {
      const all = wanted(releases)
      const total = all.reduce((sum, { release }) => sum + release.bytes, 0)
      let before = 0
      for (const { part, release } of all) {
        const onProgress = (share: number): void => work.onProgress((before + share * release.bytes) / total)
        await part.prepare(release, { ...work, onProgress })
        before += release.bytes
      }
    },
    async actionOf(releases) {
      const { image, config } = releases
      if (init.reload === undefined || config === null || (await isRestartDue(releases))) return 'reboot'
      const hasImage = image === null || (await init.image.look(image)).state === 'done'
      return hasImage ? init.reload.actionOf() : 'reboot'
    },
    async restart(releases, action = 'reboot') {
      if (init.reload !== undefined && action !== 'reboot') return init.reload.start()
      await init.restart.begin()
      try {
        await startReady(releases)
      } catch (error) {
        await init.restart.cancel()
        throw error
      }
      await init.restart.perform()
    },
  }

  /** Activates the staged parts. Throws if none could be activated. */
  async function startReady(releases: Releases): Promise<void> {
    let isStarting = false
    for (const { part, release } of wanted(releases)) {
      const { state } = await part.look(release)
      if (state !== 'ready') continue
      try {
        await part.start(release)
        isStarting = true
      } catch (error) {
        // The other part is already activated. This one stays staged for another reboot.
        if (!isStarting) throw error
        init.say(errorText(error))
      }
    }
    if (await isRestartDue(releases))
      await init.restarted.save(releases.restart!).catch((error: unknown) => {
        if (!isStarting) throw error
      })
    else if (!isStarting)
      throw new MusterError('ERR_RELEASE_NOT_READY', { detail: 'the prepared release has been replaced' })
  }
}
