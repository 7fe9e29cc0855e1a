import { statfs } from 'node:fs/promises'
import type { EtcdAlarm, FullDisk, K3sObservation } from '../../core/k3s/types.ts'

/** Below this share of free space or inodes, the kubelet of k3s evicts pods and accepts no new ones. */
const freeShareMin = 0.05
/** A large disk with this much free space is not called full, whatever share that is. */
const plentyBytes = 2 * 1_024 ** 3
/** How long etcd's alarms are cached: each request costs a TLS handshake. */
const alarmsLastMs = 10_000

/** The part of `statfs` that shows how full a file system is. */
export type DiskUsage = Readonly<Record<'bsize' | 'blocks' | 'bavail' | 'files' | 'ffree', number>>

/** Undefined if there is room. File systems without a fixed number of inodes report 0 of 0. */
export function judgeDisk(path: string, usage: DiskUsage): FullDisk | undefined {
  const { bsize, blocks, bavail, files, ffree } = usage
  const full = (lacks: FullDisk['lacks'], share: number): FullDisk => ({
    path,
    lacks,
    freePercent: Math.floor(100 * share),
  })
  if (bavail < blocks * freeShareMin && bavail * bsize < plentyBytes) return full('space', bavail / blocks)
  return ffree < files * freeShareMin ? full('inodes', ffree / files) : undefined
}

/** Observes what keeps k3s from writing: a full disk under its data directory, and etcd's alarms. */
export class StorageWatch {
  readonly #directory: string
  readonly #readAlarms: () => Promise<readonly EtcdAlarm[] | undefined>
  #known: { readonly alarms: readonly EtcdAlarm[]; readonly untilMs: number } | undefined

  /** @param readAlarms resolves with undefined if etcd does not answer */
  constructor(directory: string, readAlarms: () => Promise<readonly EtcdAlarm[] | undefined>) {
    this.#directory = directory
    this.#readAlarms = readAlarms
  }

  /** `nowMs` is the monotonic clock. */
  async observe(runsEtcd: boolean, nowMs: number): Promise<Pick<K3sObservation, 'fullDisk' | 'etcdAlarms'>> {
    if (!runsEtcd) this.#known = undefined
    else if (this.#known === undefined || nowMs >= this.#known.untilMs)
      // An alarm lasts until it is disarmed, so a request without an answer does not end it.
      this.#known = {
        alarms: (await this.#readAlarms()) ?? this.#known?.alarms ?? [],
        untilMs: nowMs + alarmsLastMs,
      }
    const etcdAlarms = this.#known?.alarms ?? []
    // The directory does not exist before the first start of k3s.
    const usage = await statfs(this.#directory).catch(() => undefined)
    const fullDisk = usage === undefined ? undefined : judgeDisk(this.#directory, usage)
    return {
      ...(fullDisk === undefined ? {} : { fullDisk }),
      ...(etcdAlarms.length === 0 ? {} : { etcdAlarms }),
    }
  }
}
