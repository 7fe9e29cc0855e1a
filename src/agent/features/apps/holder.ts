import { namesInContainerd, repositoryOf } from '../../../apps/image-names.ts'
import type { AppPorts } from '../../../apps/ports.ts'
import { releasesInUse } from '../../../apps/record.ts'
import { type AppBlob, type AppRelease, blobsOf, type PlatformImage } from '../../../apps/release.ts'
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
/** After this long, a node that has joined or returned gets pods even without the images. */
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
    const { held, items } = memory.announcement
    const isBehind = items.flatMap(releasesInUse).some((id) => !memory.kept.imported.includes(id))
    return {
      ready: held.filter((id) => this.#ready.has(id)),
      details: Object.fromEntries([...this.#details].filter(([id]) => held.includes(id))),
      tooLarge: held.filter((id) => this.#tooLarge.has(id)),
      isNew: this.#takesPods && isBehind && time.now() - this.#startedAt < newMs,
    }
  }

  async hear(announcement: Announcement): Promise<Report> {
    const { memory } = this.#init
    for (const id of toCheckAgain(memory.announcement, announcement)) {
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
    const isComplete =
      !this.#takesPods || Object.keys(serials).length === 0 || (await this.#hold(held, own.name, pass))
    last.dueAt = time.now() + (isComplete ? recheckMs : backoffMs(retries, last.failures++))
    // Servers keep every architecture, for nodes that join later.
    if (own.isServer)
      for (const id of this.report.ready) await library.get(id, blobsOf).catch(() => undefined)
    await library.prune()
  }

  get #takesPods(): boolean {
    const { config, situation, self } = this.#init
    if (config.isWitness !== true) return config.k3s.enabled
    // A full server stays one, although it is configured as a witness.
    return situation()?.nodes.some(({ id, runsPods }) => id === self && runsPods) === true
  }

  /** Returns whether nothing is left to do. A release that cannot be had does not hold up the others. */
  async #hold(held: readonly Hash[], node: string, pass: Pass): Promise<boolean> {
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
        // An announcement in the meantime has asked for a new check.
        if (this.#last.task === '') return false
        this.#ready.add(id)
        for (const known of [this.#tooLarge, this.#details]) known.delete(id)
      } catch (error) {
        this.#ready.delete(id)
        this.#details.set(id, clipped(causeOf(error)))
        if (hasCode(error, 'ERR_APP_DISK')) this.#tooLarge.add(id)
      }
    }
    for (const known of [this.#ready, this.#tooLarge, this.#details])
      for (const id of known.keys()) if (!held.includes(id)) known.delete(id)
    await memory.change({
      imported: held.filter((id) => this.#ready.has(id) || memory.kept.imported.includes(id)),
    })
    const pinned = await (listing ?? images.pinned()).catch(() => undefined)
    if (pinned === undefined || !held.every((id) => this.#ready.has(id))) return false
    const former = [...pinned.keys()].filter((name) => !names.has(name))
    if (former.length > 0) await images.remove(former, node)
    return true
  }

  async #download(id: Hash, pass: Pass): Promise<AppRelease> {
    const onProgress = (share: number): void => {
      pass.progress()
      this.#details.set(id, `${10 * Math.floor(share * 10)} %`)
    }
    const { library } = this.#init
    const images = namesOf(await library.index(id), this.#architecture).map(([, image]) => image)
    const release = await library.get(id, (each) => blobsOf(each, [this.#architecture]), {
      onProgress,
      unsynced: blobsIn(images),
    })
    if (!release.architectures.includes(this.#architecture))
      throw new Error(`it is not built for ${this.#architecture}`)
    return release
  }

  async #import(id: Hash, missing: ReadonlyMap<string, PlatformImage>): Promise<void> {
    const { images, library, appStore, signal } = this.#init
    if (missing.size === 0) return
    const blobs = blobsIn(missing.values())
    this.#details.set(id, 'importing')
    await images.import(missing, library.pathOf, signal).catch(async (error: unknown) => {
      if (!signal.aborted) await library.verify(blobs)
      throw error
    })
    for (const blob of blobs) await appStore.share(blob, images.pathOf(blob))
  }
}

function blobsIn(images: Iterable<PlatformImage>): readonly AppBlob[] {
  return [...new Set(images)].flatMap(({ manifest, blobs }) => [manifest, ...blobs])
}

/** A release is checked when it begins to spread, which matters for a rollback, and when it takes over the tags. */
function toCheckAgain(before: Announcement, after: Announcement): readonly Hash[] {
  return after.items.flatMap(({ step, wanted }) => {
    if (wanted === null || (step !== 'spreading' && step !== 'upgrading')) return []
    return before.items.some((old) => old.step === step && old.wanted?.release === wanted.release)
      ? []
      : wanted.release
  })
}

/** Pods of the release ask for the digest. Those of a Kubernetes operator, or of Flux, ask for the name as it was given. */
function namesOf(
  { images }: AppRelease,
  architecture: string,
): readonly (readonly [string, PlatformImage])[] {
  return images.flatMap(({ name, digest, platforms: { [architecture]: image } }) => {
    const names = [`${repositoryOf(name)}@${digest}`, ...namesInContainerd(name)]
    return image === undefined ? [] : names.map((each) => [each, image] as const)
  })
}
