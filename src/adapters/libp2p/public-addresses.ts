import { randomBytes } from 'node:crypto'
import { parseAddress } from '../../core/addresses/ip.ts'
import { isRoutable } from '../../core/overlay/path.ts'
import { dialBackNonceBytes, encodeDialBack } from './dial-back.ts'
import { tcpEndpoint } from './endpoints.ts'
import type { NetworkLimits } from './settings.ts'

/** A machine has one address per family and uplink. More come from peers that lie. */
const [hostsMax, portsMax] = [4, 2]

/** A peer or relay in another place. */
export interface Observer {
  /** Where it sees this node. */
  readonly host: string
  /** If it has dialled this node: at which port. That is a proof already. */
  readonly dialledPort: number | undefined
  readonly requestDialBack: (request: Uint8Array) => void
}

export interface PublicAddressesInit {
  readonly limits: Pick<NetworkLimits, 'dialBackMs' | 'dialBackIntervalMs'>
  readonly observers: () => readonly Observer[]
  readonly listenPort: () => number
  readonly changed: () => void
}

interface Observation {
  ports: readonly number[]
  checkedAtMs: number
  isSettled: boolean
  /** Of the last check: the port for each nonce that has not arrived. */
  awaited: Map<string, number>
}

/** The addresses at which machines in other places see this node, and those at which they can reach it. */
export class PublicAddresses {
  readonly #init: PublicAddressesInit
  readonly #byHost = new Map<string, Observation>()

  constructor(init: PublicAddressesInit) {
    this.#init = init
  }

  get observed(): readonly string[] {
    return [...this.#byHost.keys()].toSorted()
  }

  /** Multiaddrs at which another machine has reached this node. */
  get proved(): readonly string[] {
    return [...this.#byHost]
      .flatMap(([host, { ports }]) => ports.map((port) => tcpEndpoint(host, port)))
      .toSorted()
  }

  /** False while the first dial-back to an address may still arrive. */
  get isSettled(): boolean {
    return [...this.#byHost.values()].every(({ isSettled }) => isSettled)
  }

  /** Follows the observers, and starts the checks that are due. */
  update(): void {
    const all = this.#init
      .observers()
      .filter(({ host }) => parseAddress(host) !== undefined && isRoutable(host))
    // Without any observer, the last addresses are the best guess.
    if (all.length === 0) return
    const byHost = Map.groupBy(all, ({ host }) => host)
    for (const host of this.#byHost.keys()) if (!byHost.has(host)) this.#byHost.delete(host)
    for (const [host, observers] of byHost) {
      if (!this.#byHost.has(host) && this.#byHost.size >= hostsMax) continue
      const observation = this.#byHost.get(host) ?? {
        ports: [],
        checkedAtMs: Number.NEGATIVE_INFINITY,
        isSettled: false,
        awaited: new Map(),
      }
      this.#byHost.set(host, observation)
      const dialled = observers.flatMap(({ dialledPort }) => dialledPort || [])
      if (dialled.length > 0) {
        observation.ports = [...new Set(dialled)].toSorted((a, b) => a - b).slice(0, portsMax)
        observation.awaited.clear()
        observation.isSettled = true
      } else if (performance.now() - observation.checkedAtMs >= this.#init.limits.dialBackIntervalMs)
        this.#check(observation, observers[Math.floor(Math.random() * observers.length)] as Observer)
    }
  }

  /** Takes the nonce of a dial-back that has arrived. */
  noteNonce(nonce: string): void {
    for (const observation of this.#byHost.values()) {
      const port = observation.awaited.get(nonce)
      if (port === undefined) continue
      observation.awaited.delete(nonce)
      observation.ports = [...new Set([...observation.ports, port])].slice(-portsMax)
      observation.isSettled = true
      this.#init.changed()
    }
  }

  #check(observation: Observation, observer: Observer): void {
    observation.checkedAtMs = performance.now()
    const awaited = (observation.awaited = new Map<string, number>())
    for (const port of new Set([this.#init.listenPort(), ...observation.ports])) {
      const nonce = randomBytes(dialBackNonceBytes)
      awaited.set(nonce.toString('hex'), port)
      observer.requestDialBack(encodeDialBack(port, nonce))
    }
    setTimeout(() => {
      const failed = new Set(awaited.values())
      observation.ports = observation.ports.filter((port) => !failed.has(port))
      observation.isSettled = true
      this.#init.changed()
    }, this.#init.limits.dialBackMs).unref()
  }
}
