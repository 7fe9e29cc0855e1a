import type { Instant, NodeId } from '../model/ids.ts'
import type { RefusalCode } from '../model/peer.ts'
import { multiaddrHost } from '../overlay/path.ts'

/** Most refusals that are kept; the oldest is forgotten first. */
const refusalsMax = 64

/** A refusal is forgotten after this time. A peer that is still there is refused again within 45 minutes. */
const expiresMs = 3_600_000

/** A peer that was refused, cut off, or is now ignored. */
export interface Refusal {
  readonly peer: NodeId | undefined
  readonly address: string
  readonly code: RefusalCode | 'Clone' | 'Equivocation'
  readonly detail: string
  /** How often. */
  readonly count: number
  readonly lastAt: Instant
}

/** Why a peer is not admitted. The other reasons are about what an admitted one did. */
const admissionCodes: ReadonlySet<Refusal['code']> = new Set<Refusal['code']>([
  'ForeignNetwork',
  'NotAdmitted',
  'ProtocolVersion',
  'Banned',
  'TokenRotated',
])

/** Refusals that never expire: ignored votes, and this node's own lockout. */
const lasting: ReadonlySet<Refusal['code']> = new Set<Refusal['code']>([
  'Equivocation',
  'Banned',
  'TokenRotated',
])

/** Who was refused and why, for the status: one entry for each peer (or host) and reason. */
export class Refusals {
  readonly #entries = new Map<string, Refusal>()

  note(refusal: Omit<Refusal, 'count' | 'lastAt'>, now: Instant): void {
    const key = `${refusal.code} ${refusal.peer ?? hostOf(refusal.address)}`
    const count = (this.#entries.get(key)?.count ?? 0) + 1
    this.#entries.delete(key)
    this.#entries.set(key, { ...refusal, count, lastAt: now })
    if (this.#entries.size <= refusalsMax) return
    // Strangers cause any number of refusals, and must not push out a lasting one.
    const entries = [...this.#entries]
    const [oldest] = entries.find(([, { code }]) => !lasting.has(code)) ?? entries[0] ?? [key]
    this.#entries.delete(oldest)
  }

  /**
   * Whether a peer that has this node's token said that it was rotated: a cluster exists, so this node must not bootstrap
   * one. A stranger cannot cause this, since it fails the handshake before any verdict.
   */
  get isTokenRotated(): boolean {
    return [...this.#entries.values()].some(({ code }) => code === 'TokenRotated')
  }

  /** A peer was admitted: forgets why it was not before, and what unnamed peers at the same host were refused for. */
  admitted(admitted: NodeId, address: string): void {
    const host = hostOf(address)
    for (const [key, { peer, address: refused, code }] of this.#entries) {
      const isOver =
        peer === undefined ? hostOf(refused) === host : peer === admitted && admissionCodes.has(code)
      if (isOver) this.#entries.delete(key)
    }
  }

  /** Oldest first, without old ones. */
  all(now: Instant): readonly Refusal[] {
    return [...this.#entries.values()].filter(
      ({ code, lastAt }) => lasting.has(code) || now < lastAt + expiresMs,
    )
  }
}

/** The host of an address. It identifies an unnamed machine, whose port differs with each connection. */
function hostOf(address: string): string {
  return multiaddrHost(address) ?? address
}
