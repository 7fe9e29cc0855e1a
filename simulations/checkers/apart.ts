import type { Machine } from '../world/machine.ts'
import { writeEveryMs } from '../world/disasters.ts'
import type { World } from '../world/world.ts'
import { historyIn, planOn } from './histories.ts'

/** A node takes this long at most to notice that another is silent, and that etcd has a quorum. */
const noticeMs = 20_000

/** How long one server's etcd has had a quorum without another machine. */
interface Time {
  /** Since the two were last in touch, under one run of the server's agent. */
  unbrokenMs: number
  /** The longest of these since then. */
  longestMs: number
  /** In all, on this data. */
  totalMs: number
  boots: number
}

/** Measures, by etcd and the network alone, which server has served without which machine. */
export class Apart {
  readonly #world: () => World
  /** By member of etcd, and machine. */
  readonly #times = new Map<string, Time>()

  constructor(world: () => World) {
    this.#world = world
  }

  /** Called after each round of writes. */
  measure(): void {
    const { machines, k3s, network } = this.#world()
    for (const server of machines) {
      if (k3s.placeOf(server.index).etcd === undefined || !server.isOn) continue
      const isServing = k3s.openCluster(server.index) !== undefined
      for (const other of machines.filter((one) => one !== server)) {
        const time = this.#timeOf(server, other)
        const isOurs = historyIn(planOn(other)?.header) === historyIn(planOn(server)?.header)
        const isHeard = other.isOn && isOurs && network.reaches(server.index, other.index)
        if (isHeard || time.boots !== server.boots) time.unbrokenMs = 0
        if (isHeard) time.longestMs = 0
        time.boots = server.boots
        const isConnected = isHeard && network.linksOf(server.index).includes(other.index)
        if (isServing && !isConnected) time.totalMs += writeEveryMs
        if (isServing && !isHeard) time.unbrokenMs += writeEveryMs
        time.longestMs = Math.max(time.longestMs, time.unbrokenMs)
      }
    }
  }

  /** Whether the server must stay out of an epoch that the other machine begins. */
  mustStay(server: Machine, other: Machine): boolean {
    return this.#timeOf(server, other).longestMs >= this.#deadAfterMs + noticeMs && !server.disk.wasPutBack
  }

  /** Whether it may. */
  mayStay(server: Machine, other: Machine): boolean {
    return this.#timeOf(server, other).totalMs >= this.#deadAfterMs / 2
  }

  get #deadAfterMs(): number {
    return this.#world().plan.timers['deadAfterMs'] ?? Number.POSITIVE_INFINITY
  }

  #timeOf(server: Machine, other: Machine): Time {
    const key = `${this.#world().k3s.placeOf(server.index).etcd?.key} ${server.index} ${other.index}`
    const time = this.#times.get(key) ?? { unbrokenMs: 0, longestMs: 0, totalMs: 0, boots: server.boots }
    this.#times.set(key, time)
    return time
  }
}
