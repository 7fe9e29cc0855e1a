import { randomBytes } from 'node:crypto'
import type { Codec } from '../../../core/model/codec.ts'
import { CodecError, decodeStrict, encodeCanonical } from '../../../core/model/codec.ts'
import type { Crypto } from '../../../core/model/crypto.ts'
import type { Instant, NodeId } from '../../../core/model/ids.ts'
import { membersById } from '../../../core/model/member.ts'
import type { SiteExchange } from '../../../core/model/site-ports.ts'
import type { NodeView } from '../../../core/node.ts'
import { timeout } from '../../../system/time.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Question, Request } from './wire.ts'
import { hopsMax, requestCodec, responseCodec } from './wire.ts'

/** A client waits 10 s for its agent. A support request reads the system's journal. */
const timeoutsMs = {
  report: 3_000,
  alerts: 3_000,
  fleet: 3_000,
  ingresses: 3_000,
  machine: 3_000,
  support: 8_000,
} as const

/** What a peer may ask for: a request costs 1, and so does every 16 KiB of the response. */
const allowance = { perSecond: 20, burst: 400, bytes: 16 * 1_024 }

/** Why there is no answer. */
export type NoAnswer = 'silent' | 'unsupported' | 'refused'

export interface ExchangeInit extends Uses<'view' | 'time'> {
  readonly port: SiteExchange
  readonly crypto: Pick<Crypto, 'sign' | 'verify'>
  /** This node's answer to a question. */
  readonly answer: (question: Question) => Promise<object>
}

/**
 * Questions to other nodes, and answers to theirs. It opens no connection: a question for a node that is not connected is
 * passed on by members, and that node signs its answer.
 */
export class Exchange {
  readonly #init: ExchangeInit
  /** Only members get this far. */
  readonly #credits = new Map<NodeId, { readonly credit: number; readonly at: Instant }>()

  constructor(init: ExchangeInit) {
    this.#init = init
    init.port.serve((request, from) => this.#respond(request, from))
  }

  /** An answer that is malformed or forged counts as silence. */
  async ask<Body extends object>(
    content: Omit<Question, 'nonce'>,
    codec: Codec<Body>,
  ): Promise<Body | NoAnswer> {
    const question = { ...content, nonce: randomBytes(16) }
    const hop = nextHop(this.#init.view(), question.to, true)
    if (hop === undefined) return 'silent'
    const isDirect = hop === question.to
    const response = await this.#send(hop, { question, hops: 0 })
    if (typeof response === 'string') return isDirect ? response : 'silent'
    try {
      const { body, signature } = decodeStrict(responseCodec, response)
      if (!isDirect && !this.#init.crypto.verify(question.to, 'muster/site/1', { question, body }, signature))
        return 'silent'
      return decodeStrict(codec, body)
    } catch (error) {
      if (error instanceof CodecError) return 'silent'
      throw error
    }
  }

  #send(peer: NodeId, request: Request): ReturnType<SiteExchange['request']> {
    return this.#init.port.request(
      peer,
      encodeCanonical(request),
      timeout(this.#init.time, timeoutsMs[request.question.kind]),
    )
  }

  async #respond(bytes: Uint8Array, from: NodeId): Promise<Uint8Array | undefined> {
    if (this.#charge(from, 0) < 1) return undefined
    this.#charge(from, 1)
    const response = await this.#responseTo(decodeStrict(requestCodec, bytes), from)
    this.#charge(from, (response?.byteLength ?? 0) / allowance.bytes)
    return response
  }

  async #responseTo({ question, hops }: Request, from: NodeId): Promise<Uint8Array | undefined> {
    const { crypto, answer } = this.#init
    const view = this.#init.view()
    if (question.to === view.self) {
      const body = encodeCanonical(await answer(question))
      const signature = hops === 0 ? new Uint8Array(0) : crypto.sign('muster/site/1', { question, body })
      return encodeCanonical({ body, signature })
    }
    const hop = hops < hopsMax ? nextHop(view, question.to, false, from) : undefined
    const response = hop === undefined ? 'silent' : await this.#send(hop, { question, hops: hops + 1 })
    return typeof response === 'string' ? undefined : response
  }

  /** Returns what the peer has left. */
  #charge(peer: NodeId, cost: number): number {
    const { now } = this.#init.view()
    const { credit, at } = this.#credits.get(peer) ?? { credit: allowance.burst, at: now }
    const left = Math.min(allowance.burst, credit + ((now - at) / 1_000) * allowance.perSecond) - cost
    this.#credits.set(peer, { credit: left, at: now })
    return left
  }
}

/**
 * The peer to send a question to: its target, or the connected member that is closest to it in the ring of ids. Every node is
 * connected to its neighbours in that ring, so each step gets closer. The first step may lead away, around a broken link.
 */
export function nextHop(view: NodeView, target: NodeId, isFirst: boolean, from?: NodeId): NodeId | undefined {
  const { self, connected, door } = view
  const ring = view.chain.newest?.plan.body.assignments.map(({ nodeId }) => nodeId) ?? []
  const end = ring.indexOf(target)
  if (end === -1 || door.banned.includes(target)) return undefined
  if (connected.includes(target)) return target
  const members = membersById(view.membership)
  const distance = (id: NodeId): number => {
    const steps = Math.abs(ring.indexOf(id) - end)
    return Math.min(steps, ring.length - steps)
  }
  const helpers = connected.filter((id) => {
    const member = members.get(id)
    const canHelp = member?.liveness === 'alive'
    return canHelp && id !== from && ring.includes(id) && !door.banned.includes(id)
  })
  const [best] = helpers.toSorted((a, b) => distance(a) - distance(b))
  return best !== undefined && (isFirst || distance(best) <= distance(self)) ? best : undefined
}
