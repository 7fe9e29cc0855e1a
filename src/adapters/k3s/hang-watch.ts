import type { HungPart } from '../../core/k3s/types.ts'
import { type ServerPart, WorkedParts } from './worked-parts.ts'

/** `absent`: nothing listens, as during a start. `silent`: the request was accepted, and timed out. */
export type Reply = 'answered' | 'absent' | 'silent'

/** Requests that need no other machine, except that of `api`. Any answer counts, also an error. */
export interface HangProbes extends Readonly<Record<Exclude<HungPart, 'disk'>, () => Promise<Reply>>> {
  /** Settles when a write has reached the disk, or has failed. */
  readonly write: () => Promise<void>
  readonly isStopped: (pid: number) => Promise<boolean>
}

/** What a poll of k3s has found already. */
export interface Polled {
  readonly pid: number | undefined
  readonly ready: boolean
  /** The parts that work. Undefined on a worker. */
  readonly server: Readonly<Record<ServerPart, boolean>> | undefined
}

/** How often a k3s that seems healthy is probed, and the disk is written to. */
const intervalMs = 30_000
/** A busy memory card can take many seconds for a write. */
const writeMsMax = 60_000

/** Finds the part of a running k3s that hangs. One that is starting, or waiting for a quorum, does not. */
export class HangWatch {
  readonly #probes: HangProbes
  #pid: number | undefined
  /** Parts that have worked in this process. Before that, a server's ports may be open while it waits for a quorum. */
  readonly #worked: WorkedParts
  #probesAtMs = 0
  #write: { readonly sinceMs: number; isPending: boolean } | undefined

  constructor(probes: HangProbes, root: string) {
    this.#worked = new WorkedParts(root)
    this.#probes = probes
  }

  /** `nowMs` is the monotonic clock. */
  async observe({ pid, ready, server }: Polled, nowMs: number): Promise<HungPart | undefined> {
    const worked = await this.#worked.note(pid, server)
    this.#pid = pid
    if (this.#isDiskFrozen(nowMs)) return 'disk'
    if (pid === undefined) return undefined
    if (ready && nowMs < this.#probesAtMs) return undefined
    const part = (await this.#probes.isStopped(pid)) ? 'k3s' : await this.#silentPart(server, worked)
    this.#probesAtMs = part === undefined ? nowMs + intervalMs : 0
    return part
  }

  async #silentPart(server: Polled['server'], worked: readonly ServerPart[]): Promise<HungPart | undefined> {
    const failing = worked.filter((part) => server?.[part] === false && (part !== 'api' || server.etcd))
    const parts = [...failing, 'kubelet', 'containerd'] as const
    const replies = await Promise.all(parts.map((part) => this.#probes[part]()))
    const part = parts[replies.indexOf('silent')]
    // The kubelet runs in the process of k3s.
    return part === 'kubelet' && server?.k3s === false ? 'k3s' : part
  }

  /** A write may block its thread forever, so there is only one at a time, and nothing waits for it. */
  #isDiskFrozen(nowMs: number): boolean {
    const ageMs = nowMs - (this.#write?.sinceMs ?? Number.NEGATIVE_INFINITY)
    if (this.#write?.isPending === true) return ageMs >= writeMsMax
    if (ageMs < intervalMs || this.#pid === undefined) return false
    const write = (this.#write = { sinceMs: nowMs, isPending: true as boolean })
    const settle = (): void => void (write.isPending = false)
    this.#probes.write().then(settle, settle)
    return false
  }
}
