import { randomBytes } from 'node:crypto'
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import { noise } from '@chainsafe/libp2p-noise'
import type {
  ConnectionEncrypter,
  MessageStream,
  SecureConnectionOptions,
  SecuredConnection,
} from '@libp2p/interface'
import { multiaddrHost } from '../../core/overlay/path.ts'
import { isCircuit } from './endpoints.ts'
import { isLinkLocal } from './interfaces.ts'
import { noiseCrypto } from './noise-crypto.ts'
import type { PeerBook } from './peer-book.ts'
import { describe } from './peer-link.ts'
import type { HandshakeKeyring } from './settings.ts'

/** The standard Noise protocol id, which a network's original secret uses. */
export const plainNoise = '/noise'

type MakeEncrypter = (components: NoiseComponents) => ConnectionEncrypter

/**
 * The handshakes of this host: one protocol for each secret. The end that dials names them in order, and the other end
 * takes the first one that it knows. They can change while the host runs: libp2p looks them up for each connection.
 */
export class Handshakes {
  readonly #onOutcome: HandshakeOutcome
  /** What libp2p gives to each encrypter. */
  #components: NoiseComponents | undefined

  constructor(onOutcome: HandshakeOutcome) {
    this.#onOutcome = onOutcome
  }

  /** For the configuration of a new host. */
  initial(keys: HandshakeKeyring): MakeEncrypter[] {
    return this.#encryptersFor(keys).map((make) => (components) => {
      this.#components = components
      return make(components)
    })
  }

  /** New connections use these from now on. */
  replace(keys: HandshakeKeyring): void {
    const components = this.#components
    if (components === undefined) return
    const encrypters = components.upgrader.getConnectionEncrypters()
    encrypters.clear()
    for (const make of this.#encryptersFor(keys)) {
      const encrypter = make(components)
      encrypters.set(encrypter.protocol, encrypter)
    }
  }

  #encryptersFor(keys: HandshakeKeyring): readonly MakeEncrypter[] {
    const known = keys.map(({ noiseProtocol, noisePrologue }) =>
      watchedNoise(noiseProtocol, noisePrologue, this.#onOutcome),
    )
    if (keys.some(({ noiseProtocol }) => noiseProtocol === plainNoise)) return known
    // A node with a different token may support only this protocol. Its handshake then fails and both ends can report
    // why; without a common protocol they would just hang up. It is offered last, so no other peer gets that far.
    return [...known, watchedNoise(plainNoise, randomBytes(32), this.#onOutcome)]
  }
}

/** Called for a handshake that failed although the peer spoke Noise, and without an error for one that succeeded. */
export type HandshakeOutcome = (address: string, direction: 'inbound' | 'outbound', error?: Error) => void

/**
 * Noise with the prologue of a secret, under a protocol id of its own. Reports failed handshakes, since libp2p itself
 * only logs inbound ones.
 */
function watchedNoise(
  protocol: string,
  prologueBytes: Uint8Array,
  onOutcome: HandshakeOutcome,
): (components: NoiseComponents) => ConnectionEncrypter {
  return (components) =>
    new WatchedNoise(protocol, noise({ prologueBytes, crypto: noiseCrypto })(components), onOutcome)
}

/** True if the handshake succeeded, but another peer than expected is at the address. */
function isUnexpectedPeer(error: unknown): boolean {
  return error instanceof Error && error.name === 'UnexpectedPeerError'
}

class WatchedNoise<Extension> implements ConnectionEncrypter<Extension> {
  readonly [Symbol.toStringTag] = 'muster-noise'
  readonly protocol: string
  readonly #inner: ConnectionEncrypter<Extension>
  readonly #onOutcome: HandshakeOutcome
  constructor(protocol: string, inner: ConnectionEncrypter<Extension>, onOutcome: HandshakeOutcome) {
    this.protocol = protocol
    this.#inner = inner
    this.#onOutcome = onOutcome
  }

  secureInbound<S extends MessageStream>(
    connection: S,
    options?: SecureConnectionOptions,
  ): Promise<SecuredConnection<Extension>> {
    return this.#watch('inbound', connection, options, this.#inner.secureInbound(connection, options))
  }

  secureOutbound<S extends MessageStream>(
    connection: S,
    options?: SecureConnectionOptions,
  ): Promise<SecuredConnection<Extension>> {
    return this.#watch('outbound', connection, options, this.#inner.secureOutbound(connection, options))
  }

  async #watch(
    direction: 'inbound' | 'outbound',
    connection: MessageStream,
    options: SecureConnectionOptions | undefined,
    handshake: Promise<SecuredConnection<Extension>>,
  ): Promise<SecuredConnection<Extension>> {
    const address = String((connection as { readonly remoteAddr?: unknown }).remoteAddr ?? '')
    try {
      const secured = await handshake
      this.#onOutcome(address, direction)
      return secured
    } catch (error) {
      // Our own timeout or shutdown says nothing about the peer, and a reinstalled machine has our token.
      const isConclusive = options?.signal?.aborted !== true && !isUnexpectedPeer(error)
      if (isConclusive && error instanceof Error) this.#onOutcome(address, direction, error)
      throw error
    }
  }
}

function isUndecryptable(error: Error): boolean {
  return /unable to authenticate data/.test(error.message)
}

/** A peer that hung up during the handshake but has a link after this delay is a member. */
const foreignTokenDelayMs = 5_000

/** An operator's command hangs up on the nodes that it no longer needs. A node with another token does so every time. */
const hangUpsMin = 3
const countedHostsMax = 1_024

/**
 * Reports failed handshakes that indicate a different network token. A member that expected another peer at this
 * address hangs up just like an outsider, and after this machine is reinstalled all members do.
 */
export function reportForeignTokens(
  book: Pick<PeerBook, 'hasLinkWith'>,
  report: (address: string, detail: string) => void,
): HandshakeOutcome {
  const hangUps = new Map<string, number>()
  return (address, direction, error) => {
    const host = multiaddrHost(address) ?? ''
    if (error === undefined) return void hangUps.delete(host)
    // Only nodes of this network get through a relay, and a circuit may break at any moment.
    if (isCircuit(address)) return
    const detail = `the ${direction} handshake failed: the peer has a different network token (${describe(error)})`
    // A peer with another token answers, and the answer cannot be decrypted. One that hangs up may be dying.
    if (direction === 'outbound') return isUndecryptable(error) ? report(address, detail) : undefined
    // Peers learn a link-local address from the beacon, which only those with the token can read.
    if (isLinkLocal(host)) return
    if (hangUps.size >= countedHostsMax) hangUps.clear()
    hangUps.set(host, (hangUps.get(host) ?? 0) + 1)
    if (hangUps.get(host)! < hangUpsMin) return
    setTimeout(() => {
      if (!book.hasLinkWith(address)) report(address, detail)
    }, foreignTokenDelayMs).unref()
  }
}
