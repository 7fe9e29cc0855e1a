import type { Instant, NodeId } from '../../core/model/ids.ts'
import type { FrameKind } from '../../core/overlay/frame.ts'
import {
  frameCounterMax,
  frameOverheadBytes,
  readFrameHeader,
  writeFrameHeader,
} from '../../core/overlay/frame.ts'
import type { OverlayPeer } from '../../core/overlay/intent.ts'
import { ReplayWindow } from '../../core/overlay/replay-window.ts'
import type { SessionEnd } from '../../core/overlay/session-key.ts'
import type { KeyAgreement, SessionKeys } from './key-agreement.ts'
import type { NativeBytes } from './native-bytes.ts'
import { SessionMemory } from './session-memory.ts'

/** How long frames with a peer's previous key are still accepted after its restart. */
const previousKeyMs = 5_000
/** How many unused sessions are kept for the sake of their counters. */
const parkedMax = 1_024

/** Why a frame is not opened. */
export type FrameFault = 'not-a-frame' | 'unknown-key' | 'replayed' | 'forged'

/** The result of opening a datagram. */
export type Opened =
  | {
      readonly kind: 'packet'
      readonly peer: NodeId
      readonly frame: FrameKind
      /** Bytes of the packet. */
      readonly size: number
      /** This is the newest frame of the session so far, so the peer is now where it came from. */
      readonly isNewest: boolean
    }
  | { readonly kind: 'fault'; readonly fault: FrameFault; readonly peer: NodeId | undefined }

/** The keys of one pair with their counters, valid until either end restarts. */
interface Session {
  readonly peer: SessionEnd
  readonly keys: SessionKeys
  readonly window: ReplayWindow
  /** One number: the counter of the next frame. */
  readonly next: Float64Array
  /** From when on its frames are refused; undefined while it is the peer's current session. */
  refusedFrom: Instant | undefined
}

/**
 * The sessions of this start, by peer and by key id.
 *
 * ```
 *            peer restarts (other key)          5 s pass
 *  current ────────────────────────────▶ previous ──────▶ parked
 *     ▲  └───── peer leaves the intent ───────────────────▶ │
 *     └──────── the same key comes back ────────────────────┘
 * ```
 * A parked session opens no frames. If the same key comes back, the session continues with its counters and its window,
 * so that no nonce is used twice and no old frame is accepted again.
 */
export class SessionTable {
  readonly #self: NodeId
  readonly #agreement: KeyAgreement
  readonly #current = new Map<NodeId, Session>()
  /** The sessions that open frames: current and previous ones. */
  readonly #byKeyId = new Map<number, Session>()
  /** All of them, by peer and key; parked ones in the order in which they were parked. */
  readonly #known = new Map<string, Session>()
  readonly #memory: SessionMemory

  constructor(self: NodeId, agreement: KeyAgreement, memory: SessionMemory = SessionMemory.open()) {
    this.#self = self
    this.#agreement = agreement
    this.#memory = memory
  }

  /** Replaces the peers. If the key of a peer did not change, its session continues. */
  setPeers(peers: readonly OverlayPeer[], now: Instant): void {
    const wanted = new Set(peers.map((peer) => peer.id))
    for (const [id, session] of this.#current) {
      if (wanted.has(id)) continue
      this.#current.delete(id)
      this.#park(session)
    }
    for (const session of this.#byKeyId.values()) {
      if (isRefused(session, now)) this.#park(session)
    }
    for (const peer of peers) {
      const held = this.#current.get(peer.id)
      if (held?.peer.key === peer.key) continue
      if (held !== undefined) held.refusedFrom = now + previousKeyMs
      this.#current.delete(peer.id)
      const session = this.#known.get(sessionName(peer)) ?? this.#agree(peer)
      if (session === undefined) continue
      session.refusedFrom = undefined
      this.#current.set(peer.id, session)
      this.#byKeyId.set(session.keys.receive.id, session)
    }
  }

  /**
   * Seals the packet of `size` bytes at `at` into a frame of this kind at `to`. False if there is no session with the
   * peer, or if its counters are used up.
   */
  seal(
    peer: NodeId,
    kind: FrameKind,
    packet: NativeBytes,
    at: number,
    size: number,
    frame: NativeBytes,
    to: number,
  ): boolean {
    const session = this.#current.get(peer)
    if (session === undefined || session.next[0]! >= frameCounterMax) return false
    const counter = session.next[0]!++
    const { id, cipher } = session.keys.send
    writeFrameHeader(frame.bytes, { kind, keyId: id, counter }, to)
    cipher.seal(counter, packet, at, size, frame, to)
    return true
  }

  /** Opens the datagram of `size` bytes at `at`, whatever it is, and puts its packet to `to`. Never throws. */
  open(
    datagram: NativeBytes,
    at: number,
    size: number,
    packet: NativeBytes,
    to: number,
    now: Instant,
  ): Opened {
    const header = readFrameHeader(datagram.bytes, at, size)
    if (header === undefined) return { kind: 'fault', fault: 'not-a-frame', peer: undefined }
    const session = this.#byKeyId.get(header.keyId)
    if (session === undefined) return { kind: 'fault', fault: 'unknown-key', peer: undefined }
    const peer = session.peer.id
    if (isRefused(session, now)) {
      this.#park(session)
      return { kind: 'fault', fault: 'unknown-key', peer: undefined }
    }
    const { counter } = header
    if (!session.window.isFresh(counter)) return { kind: 'fault', fault: 'replayed', peer }
    const packetBytes = size - frameOverheadBytes
    if (!session.keys.receive.cipher.open(counter, datagram, at, packetBytes, packet, to))
      return { kind: 'fault', fault: 'forged', peer }
    const isNewest = session.refusedFrom === undefined && counter > session.window.newest
    session.window.accept(counter)
    return { kind: 'packet', peer, frame: header.kind, size: packetBytes, isNewest }
  }

  #agree(peer: OverlayPeer): Session | undefined {
    const end: SessionEnd = { id: peer.id, key: peer.key }
    const keys = this.#agreement.agree(this.#self, end)
    if (keys === undefined) return undefined
    const { next, window } = this.#memory.session(sessionName(end))
    const session: Session = {
      peer: end,
      keys,
      window: new ReplayWindow(window),
      next,
      refusedFrom: undefined,
    }
    this.#known.set(sessionName(end), session)
    return session
  }

  #park(session: Session): void {
    this.#byKeyId.delete(session.keys.receive.id)
    const name = sessionName(session.peer)
    this.#known.delete(name)
    this.#known.set(name, session)
    for (const [oldestName, oldest] of this.#known) {
      if (this.#known.size - this.#byKeyId.size <= parkedMax) break
      if (this.#byKeyId.has(oldest.keys.receive.id)) continue
      this.#known.delete(oldestName)
      this.#memory.forget(oldestName, oldest.next[0]!)
    }
  }
}

function sessionName(end: SessionEnd): string {
  return `${end.id} ${end.key}`
}

function isRefused(session: Session, now: Instant): boolean {
  return session.refusedFrom !== undefined && now >= session.refusedFrom
}
