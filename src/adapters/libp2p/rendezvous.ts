import type { Libp2p } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { createHash } from 'node:crypto'
import type { NodeId } from '../../core/model/ids.ts'
import { nextBackoffMs } from '../../system/backoff.ts'
import { hostKey } from './host-key.ts'
import { describe } from './peer-link.ts'
import type { NetworkLogger } from './settings.ts'

/** A lookup that takes longer is waiting for peers that do not answer. */
const lookupTimeoutMs = 10_000

/** How often a node checks for a first connection, without which it cannot query the DHT. */
const firstWaitMs = 1_000

/** The delay after the first lookup. It doubles after each one. */
const secondWaitMs = 5_000

export interface RendezvousInit {
  readonly libp2p: Libp2p
  /** A text derived from the token. */
  readonly place: string
  readonly onFound: (peer: NodeId, endpoints: readonly string[]) => void
  readonly logger: NetworkLogger
}

/**
 * Finds members in the private DHT: provides a key derived from the token, and looks up the other providers. It need
 * not find every member (a lookup stops at 20), since membership gossip does the rest. So lookups back off quickly:
 * each takes about sixty streams, and fifty nodes that ran one every few seconds would do nothing else.
 */
export class Rendezvous {
  readonly #init: RendezvousInit
  readonly #stopping = new AbortController()
  #waitMs = secondWaitMs
  #longestWaitMs = secondWaitMs
  #timer: NodeJS.Timeout | undefined
  #round: Promise<void> | undefined

  constructor(init: RendezvousInit) {
    this.#init = init
  }

  /** Starts the first lookup as soon as any peer is connected. */
  start(): void {
    this.#wait(firstWaitMs)
  }

  /** Sets the longest delay between two lookups. */
  setLongestWait(longestWaitMs: number): void {
    this.#longestWaitMs = longestWaitMs
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    clearTimeout(this.#timer)
    await this.#round
  }

  #wait(ms: number): void {
    if (this.#stopping.signal.aborted) return
    // Jitter, so that nodes that were powered on together do not keep querying at the same moment.
    this.#timer = setTimeout(() => this.#next(), ms * (0.85 + Math.random() * 0.3))
  }

  #next(): void {
    if (this.#init.libp2p.getConnections().length === 0) {
      this.#waitMs = secondWaitMs
      this.#wait(firstWaitMs)
      return
    }
    this.#round = this.#lookUp().finally(() => {
      this.#wait(Math.min(this.#waitMs, this.#longestWaitMs))
      this.#waitMs = nextBackoffMs(this.#waitMs, this.#longestWaitMs)
    })
  }

  async #lookUp(): Promise<void> {
    const { libp2p, place, onFound, logger } = this.#init
    const signal = AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(lookupTimeoutMs)])
    const key = rendezvousKey(place)
    try {
      await libp2p.contentRouting.provide(key, { signal })
      for await (const provider of libp2p.contentRouting.findProviders(key, { signal })) {
        onFound(
          provider.id.toString(),
          provider.multiaddrs.map((address) => address.toString()),
        )
      }
    } catch (error) {
      logger.debug({ error: describe(error) }, 'DHT lookup was interrupted')
    }
  }
}

/**
 * The content id of the rendezvous key. It has the form of a peer id, since libp2p can turn one into a content id
 * without another library. Its private key is never used.
 */
function rendezvousKey(place: string): Parameters<Libp2p['contentRouting']['provide']>[0] {
  const seed = createHash('sha256').update(place).digest()
  return peerIdFromPrivateKey(hostKey(seed)).toCID()
}
