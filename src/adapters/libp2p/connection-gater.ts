import type { NodeId } from '../../core/model/ids.ts'
import { invariant } from '../../core/model/invariant.ts'
import type { AccessList, RefusalCode } from '../../core/ports.ts'
import { lockoutDetails } from './admission.ts'
import type { HandshakeKeyring, NetworkInit } from './settings.ts'

/** Why a peer is refused. */
export interface GaterRefusal {
  readonly code: RefusalCode
  readonly detail: string
}

/** Limit for ended secrets: each one costs a try for every beacon packet of another network. */
const endedMax = 32

const banned: GaterRefusal = { code: 'NotAdmitted', detail: lockoutDetails.Banned }
const oldToken: GaterRefusal = { code: 'NotAdmitted', detail: lockoutDetails.TokenRotated }

/**
 * Who may come in: everybody who proves the present secret, and members of the cluster also with a former one; but
 * nobody who is banned. Each secret has its own handshake protocol, so a connection says which secret it proves.
 */
export class ConnectionGater {
  readonly #keysOf: NetworkInit['keysOf']
  #keys: HandshakeKeyring
  /** Secrets that let nobody in any more, the newest first. Their handshakes stay, to tell a peer why it is refused. */
  #ended: readonly HandshakeKeyring[number][] = []
  #banned: ReadonlySet<NodeId> = new Set()
  #members: ReadonlySet<NodeId> = new Set()

  constructor({ secrets, keysOf }: Pick<NetworkInit, 'secrets' | 'keysOf'>) {
    this.#keysOf = keysOf
    this.#keys = keyring(secrets, keysOf)
  }

  /** All secrets whose handshakes and beacons this host understands, the current one first. */
  get keys(): HandshakeKeyring {
    return [...this.#keys, ...this.#ended]
  }

  /** Returns whether anything changed. */
  setDoor({ banned, members }: AccessList): boolean {
    if (isSame(this.#banned, banned) && isSame(this.#members, members)) return false
    this.#banned = new Set(banned)
    this.#members = new Set(members)
    return true
  }

  /** Returns whether anything changed. */
  setSecrets(secrets: readonly Uint8Array[]): boolean {
    const before = protocolsOf(this.#keys)
    const known = this.keys
    this.#keys = keyring(secrets, this.#keysOf)
    this.#ended = known.filter(({ noiseProtocol }) => !speaks(this.#keys, noiseProtocol)).slice(0, endedMax)
    return protocolsOf(this.#keys) !== before
  }

  isBanned(peer: NodeId): boolean {
    return this.#banned.has(peer)
  }

  isMember(peer: NodeId): boolean {
    return this.#members.has(peer)
  }

  /** The admission key that both ends of a connection prove. `protocol` is that of its handshake. */
  admissionKey(protocol: string | undefined): Uint8Array {
    const keys = this.#keys.find(({ noiseProtocol }) => noiseProtocol === protocol)
    // A secret that was dropped since the handshake: `refusal` does not admit it.
    return (keys ?? this.#keys[0]).admissionKey
  }

  /** Why a peer whose connection began with this protocol may not come in, or stay. */
  refusal(peer: NodeId, protocol: string | undefined): GaterRefusal | undefined {
    if (this.#banned.has(peer)) return banned
    const isPresent = protocol === this.#keys[0].noiseProtocol
    return isPresent || this.#members.has(peer) ? undefined : oldToken
  }

  /** Like `refusal`, but an ended secret opens no new link, not even for a member. */
  refusalOfNewLink(peer: NodeId, protocol: string | undefined): GaterRefusal | undefined {
    return this.refusal(peer, protocol) ?? (speaks(this.#keys, protocol) ? undefined : oldToken)
  }
}

function speaks(keys: HandshakeKeyring, protocol: string | undefined): boolean {
  return keys.some(({ noiseProtocol }) => noiseProtocol === protocol)
}

function keyring(secrets: readonly Uint8Array[], keysOf: NetworkInit['keysOf']): HandshakeKeyring {
  const [present, ...former] = secrets.map(keysOf)
  invariant(present !== undefined, 'a network has a secret')
  return [present, ...former]
}

function protocolsOf(keys: HandshakeKeyring): string {
  return keys.map(({ noiseProtocol }) => noiseProtocol).join(' ')
}

function isSame(set: ReadonlySet<NodeId>, list: readonly NodeId[]): boolean {
  return set.size === list.length && list.every((id) => set.has(id))
}
