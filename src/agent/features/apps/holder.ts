import type { AppPorts } from '../../../apps/ports.ts'
import { type AppRelease, blobsOf, type PlatformImage } from '../../../apps/release.ts'
import type { AppStore } from '../../../apps/store.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { hasCode } from '../../../errors/index.ts'
import { backoffMs } from '../../../system/backoff.ts'
import { type Controller, type Pass, Wakeup } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { causeOf } from './faults.ts'
import type { Library } from './library.ts'
import type { Memory } from './memory.ts'
import { architectureOf, type Situated } from './situation.ts'
import { type Announcement, clipped, type Report } from './wire.ts'

/** How often images that were complete are checked: anyone can delete one. */
const recheckMs = 300_000
const retries = { firstMs: 1_000, maxMs: 30_000 }
/** After this long, a new node gets pods even without the images. */
const newMs = 600_000

interface HolderInit
  extends Situated, Pick<AppPorts, 'images'>, Uses<'time' | 'self' | 'signal' | 'facts' | 'config'> {
  readonly appStore: AppStore
  readonly library: Library
  readonly memory: Memory
}

/** Keeps the images of the announced releases in this node's containerd. */
export class Holder implements Controller {
  readonly name = 'app-images'
  readonly everyMs = 3_000
  readonly hangsAfterMs = 3_600_000
  readonly wakeup: Wakeup = new Wakeup()
  readonly #init: HolderInit
  readonly #architecture: string
  readonly #startedAt: number
  readonly #details = new Map<Hash, string>()
  readonly #tooLarge = new Set<Hash>()
  readonly #ready = new Set<Hash>()
  /** What the last pass worked on, and when it is repeated. */
  #last = { task: '', dueAt: 0, failures: 0 }

  constructor(init: HolderInit) {
    this.#init = init
    this.#architecture = architectureOf(init.facts)
    this.#startedAt = init.time.now()
  }

  get report(): Report {
    const { memory, time } = this.#init
    const { held } = memory.announcement
    return {
      ready: held.filter((id) => this.#ready.has(id)),
      details: Object.fromEntries([...this.#details].filter(([id]) => held.includes(id))),
      tooLarge: held.filter((id) => this.#tooLarge.has(id)),
      isNew: this.#takesPods && !memory.kept.hasImported && time.now() - this.#startedAt < newMs,
    }
  }

  async hear(announcement: Announcement): Promise<Report> {
    const { memory } = this.#init
    // What is about to be applied is checked again, also the previous release before a rollback.
    const before = incomingOf(memory.announcement)
    for (const id of incomingOf(announcement).filter((each) => !before.includes(each))) {
      for (const known of [this.#ready, this.#tooLarge, this.#details]) known.delete(id)
      this.#last.task = ''
    }
    await memory.hear(announcement)
    this.wakeup.wake()
    return this.report
  }

  async reconcile(pass: Pass): Promise<void> {
    const { memory, situation, self, time, library } = this.#init
    const own = situation()?.nodes.find(({ id }) => id === self)
    const { held, serials } = memory.announcement
    // A start of k3s may clear pins.
    const task = JSON.stringify([held, own])
    if (own === undefined || (task === this.#last.task && time.now() < this.#last.dueAt)) return
    const last = (this.#last = {
      task,
      dueAt: 0,
      failures: task === this.#last.task ? this.#last.failures : 0,
    })
    const isComplete = !this.#takesPods || Object.keys(serials).length === 0 || (await this.#hold(held, pass))
    last.dueAt = time.now() + (isComplete ? recheckMs : backoffMs(retries, last.failures++))
    // Servers keep every architecture, for nodes that join later.
    if (own.isServer)
      for (const id of this.report.ready) await library.get(id, blobsOf).catch(() => undefined)
    await library.prune()
  }

  get #takesPods(): boolean {
    const { k3s, isWitness } = this.#init.config
    return k3s.enabled && isWitness !== true
  }

  /** Returns whether nothing is left to do. A release that cannot be had does not hold up the others. */
  async #hold(held: readonly Hash[], pass: Pass): Promise<boolean> {
    const { images, memory } = this.#init
    const names = new Set<string>()
    let listing: ReturnType<typeof images.pinned> | undefined
    for (const id of held) {
      try {
        const release = await this.#download(id, pass)
        const wanted = namesOf(release, this.#architecture).filter(([name]) => !names.has(name))
        for (const [name] of wanted) names.add(name)
        const pinned = await (listing ??= images.pinned())
        await this.#import(
          id,
          new Map(wanted.filter(([name, { manifest }]) => pinned.get(name) !== `sha256:${manifest.sha256}`)),
        )
        this.#ready.add(id)
        for (const known of [this.#tooLarge, this.#details]) known.delete(id)
      } catch (error) {
        this.#ready.delete(id)
        this.#details.set(id, clipped(causeOf(error)))
        if (hasCode(error, 'ERR_APP_DISK')) this.#tooLarge.add(id)
      }
    }
    const pinned = await (listing ?? images.pinned()).catch(() => undefined)
    if (pinned === undefined || !held.every((id) => this.#ready.has(id))) return false
    await memory.change({ hasImported: true })
    for (const id of this.#ready) if (!held.includes(id)) this.#ready.delete(id)
    for (const name of pinned.keys()) if (!names.has(name)) await images.unpin(name)
    return true
  }

  async #download(id: Hash, pass: Pass): Promise<AppRelease> {
    const onProgress = (share: number): void => {
      pass.progress()
      this.#details.set(id, `${10 * Math.floor(share * 10)} %`)
    }
    const release = await this.#init.library.get(id, (each) => blobsOf(each, [this.#architecture]), {
      onProgress,
    })
    if (!release.architectures.includes(this.#architecture))
      throw new Error(`it is not built for ${this.#architecture}`)
    return release
  }

  async #import(id: Hash, missing: ReadonlyMap<string, PlatformImage>): Promise<void> {
    const { images, library, appStore, signal } = this.#init
    if (missing.size === 0) return
    const blobs = [...new Set(missing.values())].flatMap((image) => [image.manifest, ...image.blobs])
    this.#details.set(id, 'importing')
    await images.import(missing, library.pathOf, signal).catch(async (error: unknown) => {
      if (!signal.aborted) await library.verify(blobs)
      throw error
    })
    for (const blob of blobs) await appStore.share(blob, images.pathOf(blob))
  }
}

function incomingOf({ items }: Announcement): readonly Hash[] {
  return items.flatMap(({ step, wanted }) => (step === 'spreading' && wanted ? wanted.release : []))
}

/** Pods of the release ask for the digest. Those of a Kubernetes operator, or of Flux, ask for the name as it was given. */
function namesOf(
  { images }: AppRelease,
  architecture: string,
): readonly (readonly [string, PlatformImage])[] {
  return images.flatMap(({ name, digest, platforms: { [architecture]: image } }) => {
    const [tagged = '', given = digest] = name.split('@')
    const repository = tagged.replace(/:[^:/]+$/, '')
    const names = [
      `${repository}@${digest}`,
      `${repository}@${given}`,
      ...(tagged === repository ? [] : [tagged]),
    ]
    return image === undefined ? [] : names.map((each) => [each, image] as const)
  })
}
