import type { InstallerComponents } from '../ports.ts'
import type { Release } from '../../core/model/rollout.ts'
import type { PrepareWork } from '../../core/ports.ts'
import { closing } from '../../system/disposable.ts'
import type { HealthBaseline } from '../model/records.ts'
import { preparedImage, progressOf, type SlotsState } from '../model/slots.ts'
import { inspectMachine } from './inspect.ts'
import { clearLoaderOverrides } from './loader-choices.ts'
import type { OpenedMachine } from './machine-facts.ts'
import { architectureOfMachine, openInstalled } from './machine-facts.ts'
import type { ReleasePart } from './release-parts.ts'
import type { StartInit } from './start-image.ts'
import { startImage } from './start-image.ts'
import { imageIdPrefix } from '../../system/image-set-id.ts'

/** For how long after a write its baseline counts. What breaks while an image waits for days is no fault of that image. */
const earlierBaselineMs = 3_600_000

/** What `ImagePart` needs. */
export interface ImagePartInit {
  readonly open: (mode: 'read' | 'write') => Promise<OpenedMachine>
  /** Writes an image into the free slot and checks it, as `writeRelease` does. */
  readonly write: (release: Release, work: PrepareWork) => Promise<void>
  /** Measures the health baseline that the next boot is compared with. */
  readonly look: StartInit['look']
  /** A monotonic clock, in milliseconds. */
  readonly now: () => number
  /** Clears boot loader overrides, so that the newest image boots. */
  readonly clearOverrides: () => Promise<void>
}

/** The image as a part of a rollout: it is staged in the free slot, and starts on trial. */
export class ImagePart implements ReleasePart {
  readonly #init: ImagePartInit
  /** The health before the latest release was written. That work can keep k3s on a slow machine from being ready. */
  #earlier:
    | { readonly id: string; readonly baseline: HealthBaseline | null; readonly until: number }
    | undefined

  constructor(init: ImagePartInit) {
    this.#init = init
  }

  look: ReleasePart['look'] = ({ id }) =>
    this.#with('read', async (machine) => {
      const { state } = await inspectMachine(machine, machine.running.boot)
      return progressOf(state, ownImageId(state, id))
    })

  prepare: ReleasePart['prepare'] = async (release, work) => {
    const { look, write, now } = this.#init
    // Only the start needs an answer.
    const baseline = this.#earlierBaseline(release.id) ?? (await look().catch(() => null))
    try {
      await write(release, work)
    } finally {
      this.#earlier = { id: release.id, baseline, until: now() + earlierBaselineMs }
    }
  }

  start: ReleasePart['start'] = ({ id }) =>
    this.#with('write', async (machine) => {
      const { state } = await inspectMachine(machine, machine.running.boot)
      const init = { boot: machine.running.boot, look: this.#init.look }
      await startImage(machine, ownImageId(state, id), init, this.#earlierBaseline(id))
      await this.#init.clearOverrides()
    })

  #earlierBaseline(id: string): HealthBaseline | null {
    return this.#earlier?.id === id && this.#init.now() < this.#earlier.until ? this.#earlier.baseline : null
  }

  async #with<T>(mode: 'read' | 'write', use: (machine: OpenedMachine) => Promise<T>): Promise<T> {
    await using machine = closing(await this.#init.open(mode))
    return await use(machine)
  }
}

/** The full id of this machine's image in a release, if the machine knows that image. */
function ownImageId(state: SlotsState, releaseId: string): string {
  const prefix = imageIdPrefix(releaseId, architectureOfMachine())
  const known = [
    state.boot,
    preparedImage(state),
    ...state.records.rejected,
    ...state.entries.map(({ uki }) => uki),
  ]
  return known.find((image) => image?.imageId.startsWith(prefix))?.imageId ?? releaseId
}

/** The image part of a node that runs the muster image. */
export function imagePartOfMachine(
  root: string,
  { say, ...init }: Pick<ImagePartInit, 'write' | 'look'> & { readonly say: (line: string) => void },
  installer: InstallerComponents,
): ImagePart {
  return new ImagePart({
    ...init,
    now: () => performance.now(),
    open: (mode) => openInstalled(installer, root, mode),
    clearOverrides: async () => {
      for (const note of await clearLoaderOverrides(installer, root, { once: true })) say(note)
    },
  })
}
