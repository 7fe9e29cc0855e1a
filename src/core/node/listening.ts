import { charterQuorum } from '../consensus/terms.ts'
import type { Instant } from '../model/ids.ts'
import type { NodeInit } from './node-view.ts'

/** Enough to find a cluster on a network that forwards. */
const discoveryMs = 10_000

type ListeningInit = Pick<NodeInit, 'now' | 'bootstrap' | 'listenMs' | 'linkWaitMs'>

/**
 * How long a node listens before it takes silence to mean that nobody else is there. A carrier does not prove that the
 * switch forwards, so the time begins again with each link and each address. A fixed quorum of several nodes concludes
 * nothing from silence, and does not wait.
 */
export class Listening {
  readonly #listenMs: number
  readonly #unpluggedMs: number
  #hasLink = false
  #networks: readonly string[] = []
  #until: Instant

  constructor({ now, bootstrap, listenMs = 0, linkWaitMs = 0 }: ListeningInit) {
    const isAlone = charterQuorum(bootstrap, 0) === 1
    this.#listenMs = isAlone ? Math.max(listenMs, discoveryMs) : bootstrap.mode === 'auto' ? listenMs : 0
    this.#unpluggedMs = isAlone ? linkWaitMs + discoveryMs : 0
    this.#until = now + this.#unpluggedMs
  }

  get until(): Instant {
    return this.#until
  }

  linkChanged(hasLink: boolean, networks: readonly string[], now: Instant): void {
    const isNew = !this.#hasLink || networks.some((each) => !this.#networks.includes(each))
    if (hasLink && isNew) this.#until = now + this.#listenMs
    if (!hasLink && this.#hasLink) this.#until = now + Math.max(this.#unpluggedMs, this.#listenMs)
    this.#hasLink = hasLink
    this.#networks = networks
  }
}
