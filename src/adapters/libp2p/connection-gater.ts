import type { NodeId } from '../../core/model/ids.ts'
import { invariant } from '../../core/model/invariant.ts'
import type { AccessList, RefusalCode } from '../../core/ports.ts'
import { refusalOf } from '../../core/model/trust.ts'
import { lockoutDetails } from './admission.ts'
import type { HandshakeKeyring, NetworkInit } from './settings.ts'

/** Why a peer is refused. */
export interface GaterRefusal {
  readonly code: RefusalCode
  readonly detail: string
}

/** Limit for retired secrets: each one costs a decryption attempt for every beacon packet of another network. */
const retiredMax = 32

const banned: GaterRefusal = { code: 'NotAdmitted', detail: lockoutDetails.Banned }
const oldToken: GaterRefusal = { code: 'NotAdmitted', detail: lockoutDetails.TokenRotated }

/**
 * Decides who may connect: any peer that proves the current secret, and cluster members with a previous one too, but
 * never a banned peer. Each secret has its own handshake protocol, so a connection shows which secret it proves.
 */
export class ConnectionGater {
  readonly #keysOf: NetworkInit['keysOf']
  #keys: HandshakeKeyring
  /**
   * Secrets that no longer admit any peer, newest first. Their handshakes are kept, to tell a peer why it is refused.
   */
  #retired: readonly HandshakeKeyring[number][] = []
  #banned: ReadonlySet<NodeId> = new Set()
  #members: ReadonlySet<NodeId> = new Set()

  constructor({ secrets, keysOf }: Pick<NetworkInit, 'secrets' | 'keysOf'>) {
    this.#keysOf = keysOf
    this.#keys = keyring(secrets, keysOf)
  }

  /** All secrets whose handshakes and beacons this host understands, the current one first. */
  get keys(): HandshakeKeyring {
    return [...this.#keys, ...this.#retired]
  }

  /** Returns whether anything changed. */
  setAccessList({ banned, members }: AccessList): boolean {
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
    this.#retired = known
      .filter(({ noiseProtocol }) => !hasProtocol(this.#keys, noiseProtocol))
      .slice(0, retiredMax)
    return protocolsOf(this.#keys) !== before
  }

  isBanned(peer: NodeId): boolean {
    return this.#banned.has(peer)
  }

  get memberCount(): number {
    return this.#members.size
  }

  isMember(peer: NodeId): boolean {
    return this.#members.has(peer)
  }

  /** Whether this is the handshake protocol of the current secret. */
  isCurrent(protocol: string | undefined): boolean {
    return protocol === this.#keys[0].noiseProtocol
  }

  /** The admission key that both ends of a connection prove. `protocol` is that of its handshake. */
  admissionKey(protocol: string | undefined): Uint8Array {
    const keys = this.#keys.find(({ noiseProtocol }) => noiseProtocol === protocol)
    // A secret that was dropped since the handshake: `refusal` does not admit it.
    return (keys ?? this.#keys[0]).admissionKey
  }

  /** Why a peer that connected with this protocol is refused or must be disconnected. */
  refusal(peer: NodeId, protocol: string | undefined): GaterRefusal | undefined {
    const hasOldToken = !this.isCurrent(protocol) && !this.#members.has(peer)
    const refusal = refusalOf({ banned: [...this.#banned] }, { node: peer, hasOldToken })
    return refusal && (refusal === 'Banned' ? banned : oldToken)
  }

  /** Like `refusal`, but a retired secret opens no new link, not even for a member. */
  refusalOfNewLink(peer: NodeId, protocol: string | undefined): GaterRefusal | undefined {
    return this.refusal(peer, protocol) ?? (hasProtocol(this.#keys, protocol) ? undefined : oldToken)
  }
}

function hasProtocol(keys: HandshakeKeyring, protocol: string | undefined): boolean {
  return keys.some(({ noiseProtocol }) => noiseProtocol === protocol)
}

function keyring(secrets: readonly Uint8Array[], keysOf: NetworkInit['keysOf']): HandshakeKeyring {
  const [current, ...previous] = secrets.map(keysOf)
  invariant(current !== undefined, 'a network has a secret')
  return [current, ...previous]
}

function protocolsOf(keys: HandshakeKeyring): string {
  return keys.map(({ noiseProtocol }) => noiseProtocol).join(' ')
}

function isSame(set: ReadonlySet<NodeId>, list: readonly NodeId[]): boolean {
  return set.size === list.length && list.every((id) => set.has(id))
}
