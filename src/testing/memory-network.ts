import { hex } from '../core/model/bytes.ts'
import type { NodeId } from '../core/model/ids.ts'
import type { Message } from '../core/model/message.ts'
import { decodeMessage, encodeMessage } from '../core/model/wire.ts'
import type {
  AccessList,
  Network,
  NetworkEvent,
  PeerAddress,
  PeerStatus,
  RefusalCode,
} from '../core/ports.ts'

const tokenRotated = {
  code: 'TokenRotated',
  detail: 'the token is an old one: this network has a new secret',
} as const

/** How one node joins the medium. */
export interface MemoryNetworkInit {
  readonly id: NodeId
  /** The secrets of its network, the current one first. Nodes without a common one refuse each other. */
  readonly secrets: readonly Uint8Array[]
  /** If false, the node is not discovered and discovers nobody; only `keepPeers` creates links. Default true. */
  readonly discovery?: boolean
  /** Nodes with different versions refuse each other. */
  readonly protocolVersion?: number
}

/**
 * Connects the networks of one process: knows which nodes have started, and which pairs can reach each other. Messages
 * are encoded and decoded as on a wire, so that a test fails if a real peer would not understand them.
 */
export class MemoryMedia {
  readonly #started = new Map<NodeId, MemoryNetwork>()
  readonly #cut = new Set<string>()

  /** Creates the network of a node. Other nodes see it only after its `start`. */
  join(init: MemoryNetworkInit): Network {
    return new MemoryNetwork(this, init)
  }

  /** Separates two nodes, or reconnects them. Their links end and return by themselves. */
  setReachable(a: NodeId, b: NodeId, reachable: boolean): void {
    if (reachable) this.#cut.delete(pairKey(a, b))
    else this.#cut.add(pairKey(a, b))
    this.#started.get(a)?.meet()
    this.#started.get(b)?.meet()
  }

  /** @internal */
  enter(network: MemoryNetwork): void {
    this.#started.set(network.self, network)
    this.everybodyMeets()
  }

  /** @internal */
  leave(network: MemoryNetwork): void {
    this.#started.delete(network.self)
    this.everybodyMeets()
  }

  /** Started nodes that `self` can reach. @internal */
  heardBy(self: NodeId): readonly MemoryNetwork[] {
    return [...this.#started.values()].filter(
      (other) => other.self !== self && !this.#cut.has(pairKey(self, other.self)),
    )
  }

  /** Links come and go after something has changed. @internal */
  everybodyMeets(): void {
    for (const network of this.#started.values()) network.meet()
  }
}

/** Port `Network` within one process, for tests of the layers above it. */
class MemoryNetwork implements Network {
  readonly self: NodeId
  readonly init: MemoryNetworkInit
  readonly #medium: MemoryMedia
  readonly #links = new Map<NodeId, MemoryNetwork>()
  /** The secret that each link proves. */
  readonly #proved = new Map<NodeId, string>()
  readonly #known = new Map<NodeId, { lastError: string; sinceMs: number }>()
  readonly #barred = new Map<NodeId, { readonly code: RefusalCode; readonly detail: string }>()
  readonly #queued = new Set<string>()
  #kept: ReadonlySet<NodeId> = new Set()
  #accessList: AccessList = { banned: [], members: [] }
  #secrets: readonly string[]
  /** Every secret that it had before. It tells a peer with one of these that its token has ended. */
  readonly #previous = new Set<string>()
  #events: NetworkEvent[] = []
  #consumer: ((event: NetworkEvent) => void) | undefined

  constructor(medium: MemoryMedia, init: MemoryNetworkInit) {
    this.#medium = medium
    this.init = init
    this.self = init.id
    this.#secrets = init.secrets.map(hex)
  }

  async start(onEvent: (event: NetworkEvent) => void): Promise<void> {
    this.#consumer = onEvent
    this.#emit({
      kind: 'machine-changed',
      endpoints: [this.#endpoint],
      localNetworks: [],
      linkUp: true,
    })
    this.#medium.enter(this)
  }

  async stop(): Promise<void> {
    this.#consumer = undefined
    this.#events = []
    for (const other of this.#links.values()) other.#unlink(this.self, 'the peer closed the connection')
    this.#links.clear()
    this.#medium.leave(this)
  }

  send(to: NodeId, message: Message): void {
    const encoded = encodeMessage(message)
    if (!this.#links.has(to)) return
    setImmediate(() => {
      const other = this.#links.get(to)
      if (other === undefined) return
      other.#emit({ kind: 'message', from: this.self, message: decodeMessage(encoded) })
    })
  }

  keepPeers(peers: readonly PeerAddress[]): void {
    this.#kept = new Set(peers.map((peer) => peer.id))
    this.meet()
  }

  cutOff(peer: NodeId, code: RefusalCode, detail: string): void {
    this.#barred.set(peer, { code, detail })
    const other = this.#links.get(peer)
    this.#unlink(peer, `cut off: ${code}: ${detail}`)
    if (other === undefined) return
    other.#unlink(this.self, 'the peer closed the connection')
    other.#refuse(this, code, `it refused us: ${detail}`)
  }

  setDoor(accessList: AccessList): void {
    this.#accessList = accessList
    this.#clearOut()
  }

  setSecrets(secrets: readonly Uint8Array[]): void {
    for (const secret of this.#secrets) this.#previous.add(secret)
    this.#secrets = secrets.map(hex)
    this.#clearOut()
  }

  /** Ends the links of all who may no longer be here. */
  #clearOut(): void {
    for (const [id, other] of this.#links) {
      const refusal = this.#gateRefusal(id, this.#proved.get(id))
      if (refusal === undefined) continue
      this.#unlink(id, `cut off: ${refusal.detail}`)
      other.#unlink(this.self, 'the peer closed the connection')
    }
    this.#medium.everybodyMeets()
  }

  setPace(): void {
    // There is no pace to change.
  }

  peers(): readonly PeerStatus[] {
    return [...this.#known].map(([id, { lastError, sinceMs }]) => ({
      id,
      connected: this.#links.has(id),
      via: 'membership',
      endpoint: `/memory/${id}`,
      rttMs: this.#links.has(id) ? 0 : undefined,
      lastError,
      sinceMs: performance.now() - sinceMs,
      retryInMs: undefined,
    }))
  }

  nextCallInMs(): undefined {
    // Nodes that can reach each other are connected at once, so no call is ever due.
  }

  /** Creates and removes links, depending on who is reachable, wanted and barred. @internal */
  meet(): void {
    const heard = new Map(this.#medium.heardBy(this.self).map((other) => [other.self, other]))
    for (const [id, other] of this.#links) {
      if (heard.get(id) === other) continue
      this.#unlink(id, 'connection lost: out of reach')
      other.#unlink(this.self, 'connection lost: out of reach')
    }
    for (const other of heard.values()) if (this.#wants(other) || other.#wants(this)) this.#link(other)
  }

  #wants(other: MemoryNetwork): boolean {
    if (isBanned(other.self, this.#accessList)) return false
    const finds = this.init.discovery !== false && other.init.discovery !== false
    return (finds && this.#common(other) !== undefined) || this.#kept.has(other.self)
  }

  #link(other: MemoryNetwork): void {
    if (this.#links.has(other.self)) return
    const own = this.#judge(other)
    const refusal = own ?? other.#judge(this)
    if (refusal !== undefined) {
      const [refusing, refused] = own === undefined ? [other, this] : [this, other]
      // Only the refused end is locked out.
      const isLockout = refusal.code === 'Banned' || refusal.code === 'TokenRotated'
      refusing.#refuse(refused, isLockout ? 'NotAdmitted' : refusal.code, refusal.detail)
      refused.#refuse(refusing, refusal.code, refusal.detail)
      return
    }
    this.#admit(other)
    other.#admit(this)
  }

  #judge(other: MemoryNetwork): { readonly code: RefusalCode; readonly detail: string } | undefined {
    const secret = this.#common(other)
    if (secret === undefined && other.#secrets.some((one) => this.#previous.has(one))) return tokenRotated
    // Then the other end refuses.
    if (secret === undefined && this.#secrets.some((one) => other.#previous.has(one))) return undefined
    if (secret === undefined) return { code: 'ForeignNetwork', detail: 'it has another network token' }
    const [ours, theirs] = [this.init.protocolVersion ?? 1, other.init.protocolVersion ?? 1]
    if (ours !== theirs) return { code: 'ProtocolVersion', detail: `protocol versions ${ours} and ${theirs}` }
    return this.#gateRefusal(other.self, secret) ?? this.#barred.get(other.self)
  }

  /** The newest secret that both know. */
  #common(other: MemoryNetwork): string | undefined {
    return this.#secrets.find((secret) => other.#secrets.includes(secret))
  }

  #gateRefusal(
    peer: NodeId,
    secret: string | undefined,
  ): { readonly code: RefusalCode; readonly detail: string } | undefined {
    if (isBanned(peer, this.#accessList))
      return { code: 'Banned', detail: 'this machine was banned by the operator' }
    if (secret === this.#secrets[0] || this.#accessList.members.includes(peer)) return undefined
    return tokenRotated
  }

  #refuse(other: MemoryNetwork, code: RefusalCode, detail: string): void {
    const key = `${code} ${other.self}`
    if (this.#queued.has(key)) return
    this.#queued.add(key)
    // A peer with another token is refused before it has named itself.
    const peer = code === 'ForeignNetwork' ? undefined : other.self
    this.#emit({ kind: 'peer-refused', peer, address: other.#endpoint, code, detail })
  }

  #admit(other: MemoryNetwork): void {
    this.#links.set(other.self, other)
    this.#proved.set(other.self, this.#common(other) ?? '')
    if (!this.#known.has(other.self)) this.#emit({ kind: 'peer-found', peer: other.self, via: 'membership' })
    this.#known.set(other.self, { lastError: '', sinceMs: performance.now() })
    this.#emit({ kind: 'peer-up', peer: other.self, endpoint: other.#endpoint, via: 'membership' })
  }

  #unlink(peer: NodeId, reason: string): void {
    if (!this.#links.delete(peer)) return
    this.#known.set(peer, { lastError: reason, sinceMs: performance.now() })
    this.#emit({ kind: 'peer-down', peer, reason })
  }

  get #endpoint(): string {
    return `/memory/${this.self}`
  }

  #emit(event: NetworkEvent): void {
    if (this.#consumer === undefined) return
    this.#events.push(event)
    if (this.#events.length === 1) queueMicrotask(() => this.#deliver())
  }

  #deliver(): void {
    for (let next = 0; next < this.#events.length; next++) {
      try {
        this.#consumer?.(this.#events[next] as NetworkEvent)
      } catch {
        // If a consumer throws, the next events are still delivered.
      }
    }
    this.#events = []
  }
}

function isBanned(peer: NodeId, { banned }: AccessList): boolean {
  return banned.includes(peer)
}

function pairKey(a: NodeId, b: NodeId): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`
}
