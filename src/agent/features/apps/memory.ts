import type { OperationItem } from '../../../api/site-resources.ts'
import { isChanging } from '../../../apps/record.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import type { Time } from '../../../system/time.ts'
import type { Announcement } from './wire.ts'

/** Without news for this long, no server is changing anything: a reboot may be what repairs them. */
const currentMs = 120_000

interface Kept {
  readonly announcement: Announcement
  /** The held releases whose images this node has had. */
  readonly imported: readonly Hash[]
  /** The month in which this node has last copied each release off-site. */
  readonly offsiteMonths: Readonly<Record<Hash, string>>
  /** With `muster.backup.keep_releases`: this node's copies in the off-site directory, the oldest first. */
  readonly offsiteFiles?: readonly { readonly app: string; readonly release: Hash; readonly name: string }[]
}

/** What a node remembers about applications, whatever happens to etcd. */
export class Memory {
  readonly #cache: JsonCache<Kept>
  readonly #time: Time
  #kept: Kept = { announcement: { items: [], held: [], serials: {} }, imported: [], offsiteMonths: {} }
  #heardAt = Number.NEGATIVE_INFINITY
  #saving = Promise.resolve()

  private constructor(path: string, time: Time) {
    this.#cache = new JsonCache(path)
    this.#time = time
  }

  static async open(path: string, time: Time): Promise<Memory> {
    const memory = new Memory(path, time)
    memory.#kept = { ...memory.#kept, ...(await memory.#cache.load()) }
    return memory
  }

  get kept(): Kept {
    return this.#kept
  }

  get announcement(): Announcement {
    return this.#kept.announcement
  }

  get isCurrent(): boolean {
    return this.#time.now() - this.#heardAt < currentMs
  }

  /** The applications that are between two versions. */
  get operations(): readonly OperationItem[] {
    return this.announcement.items
      .filter(({ step }) => this.isCurrent && (step === 'backing-up' || isChanging(step)))
      .map(({ name, namespace, step, message }) => ({
        kind: 'app',
        title: `the change of the application ${name}`,
        phase: step,
        nodes: [],
        namespaces: [namespace],
        message,
      }))
  }

  readonly highestSerial = (name: string): number => {
    const { serials } = this.announcement
    return Object.hasOwn(serials, name) ? serials[name]! : 0
  }

  hear(announcement: Announcement): Promise<void> {
    const raised = Object.entries(announcement.serials).filter(
      ([name, serial]) => serial >= this.highestSerial(name),
    )
    this.#heardAt = this.#time.now()
    return this.change({
      announcement: {
        ...announcement,
        serials: { ...this.announcement.serials, ...Object.fromEntries(raised) },
      },
    })
  }

  change(change: Partial<Kept>): Promise<void> {
    this.#kept = { ...this.#kept, ...change }
    return (this.#saving = this.#saving.then(() => this.#cache.save(this.#kept)))
  }
}
