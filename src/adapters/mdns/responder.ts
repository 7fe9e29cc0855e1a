import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { once } from 'node:events'
import dns, { type Packet, type RecordType } from 'dns-packet'
import { orElse } from '../../core/model/or-else.ts'
import type { NameOffer, NameState } from '../../core/model/service-ports.ts'
import { TokenBucket } from '../../core/model/token-bucket.ts'
import { limitMdns } from '../../system/mdns-limits.ts'
import { Claim, type Claimant, type Message, tickMs } from './claim.ts'
import { isOn, type Lan } from './lans.ts'
import { claimantIn, recordsOf } from './records.ts'

const group = { address: '224.0.0.251', port: 5_353 }
/** Android asks there first, and waits 0.7 s for an answer. */
const group6 = 'ff02::fb'

/** A client that misses an announcement keeps the address of a dead node for this many seconds. */
const shortTtl = 10
const sharedTtl = 120

/** Answers for the site's names on one network. */
export class Responder {
  readonly #socket = createSocket({ type: 'udp4', reuseAddr: true })
  #socket6: Socket | undefined
  readonly #claims = new Map<string, Claim>()
  readonly #unicasts = new TokenBucket(50, 100, performance.now())
  readonly #lan: Lan
  #own: Claimant
  #isAlive: NameOffer['isAlive'] = () => true
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(lan: Lan, identity: Pick<Claimant, 'site' | 'node'>) {
    this.#lan = lan
    this.#own = { ...identity, address: lan.address, priority: 0 }
  }

  /** Also after a failed send: an interface that was created anew needs a new socket. */
  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Bound to the group, it takes no unicast from an Avahi on this machine, and nothing from beyond a router. */
  async open(): Promise<void> {
    const socket = this.#socket.unref().on('error', () => this.close())
    try {
      await once(socket.bind(group), 'listening')
      socket.addMembership(group.address, this.#lan.address)
      socket.setMulticastInterface(this.#lan.address)
      socket.setMulticastTTL(255)
      socket.setTTL(255)
    } catch (error) {
      this.close()
      throw error
    }
    limitMdns(socket.on('message', (bytes, from) => this.#receive(bytes, from)))
    this.#timer = setInterval(() => this.#tick(), tickMs).unref()
    await this.#open6().catch(() => undefined)
  }

  /** Only for questions that expect a direct answer: claims are settled over IPv4. A link without IPv6 goes without. */
  async #open6(): Promise<void> {
    const zone = `%${this.#lan.device}`
    const socket = createSocket({ type: 'udp6', reuseAddr: true, ipv6Only: true })
    this.#socket6 = socket.unref().on('error', () => undefined)
    // With its zone, the group's address binds the socket to this link.
    await once(socket.bind({ address: group6 + zone, port: group.port }), 'listening')
    socket.addMembership(group6, `::${zone}`)
    limitMdns(socket.on('message', (bytes, from) => from.port !== group.port && this.#receive(bytes, from)))
  }

  /** Withdraws nothing, so that clients keep the address while the agent restarts. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    clearInterval(this.#timer)
    this.#socket.close()
    this.#socket6?.close()
  }

  offer({ names, priority, shared, isAlive }: NameOffer): readonly NameState[] {
    for (const [name, claim] of this.#claims) {
      if (names.includes(name)) continue
      if (claim.isHeld) this.#announce(name, 0)
      this.#claims.delete(name)
    }
    const { address } = shared?.device === this.#lan.device ? shared : this.#lan
    const own = (this.#own = { ...this.#own, address, priority })
    this.#isAlive = isAlive
    return names.map((name) => {
      const claim = this.#claims.get(name) ?? new Claim(own)
      this.#claims.set(name, claim)
      claim.update(own)
      const { holder } = claim
      return {
        name,
        address: holder?.address ?? '',
        isTaken: holder !== undefined && holder.site !== own.site,
      }
    })
  }

  #tick(): void {
    for (const [name, claim] of this.#claims)
      this.#multicast(name, claim.tick(performance.now(), this.#isAlive))
  }

  /** The socket also gets the packets of this machine's other networks. */
  #receive(bytes: Buffer, from: RemoteInfo): void {
    const packet =
      from.port > 0 &&
      (from.family === 'IPv6' || isOn(this.#lan, from.address)) &&
      orElse(() => dns.decode(bytes), undefined)
    if (!packet) return
    const now = performance.now()
    const { questions = [], answers = [], authorities = [], additionals = [] } = packet
    for (const [name, claim] of this.#claims) {
      if (packet.type === 'response') {
        const other = claimantIn([...answers, ...additionals], name)
        if (other !== undefined && from.port === group.port) claim.heard(now, other)
      } else if (questions.some((question) => question.name.toLowerCase() === name)) {
        if (from.port === group.port) this.#multicast(name, claim.asked(now, claimantIn(authorities, name)))
        else if (claim.isHeld && this.#unicasts.take(1, now)) this.#reply(name, packet, from)
      }
    }
  }

  /** Android and `dig` ask from another port, and expect an ordinary DNS response. */
  #reply(name: string, { id, questions = [] }: Packet, to: RemoteInfo): void {
    const asked = questions.filter((question) => question.name.toLowerCase() === name).slice(0, 2)
    const [address, , nothingElse] = recordsOf(asked[0]!.name, this.#own, { ttl: shortTtl, flush: false })
    const isAsked = asked.some(({ type }) => [address.type, 'ANY'].includes(type))
    const reply: Packet = {
      id,
      type: 'response',
      flags: dns.AUTHORITATIVE_ANSWER,
      questions: asked.map((question) => ({ ...question, class: 'IN' })),
      ...(isAsked ? { answers: [address] } : { additionals: [nothingElse] }),
    }
    this.#send(reply, to)
  }

  #multicast(name: string, message: Message | undefined): void {
    if (message === undefined) return
    if (message === 'announcement')
      return this.#announce(name, this.#own.address === this.#lan.address ? shortTtl : sharedTtl)
    const [address, text] = recordsOf(name, this.#own, { ttl: shortTtl, flush: false })
    const questions = [{ name, type: 'ANY' as RecordType }]
    this.#send({ type: 'query', questions, authorities: message === 'probe' ? [address, text] : [] })
  }

  #announce(name: string, ttl: number): void {
    const [address, ...additionals] = recordsOf(name, this.#own, { ttl, flush: true })
    this.#send({ type: 'response', flags: dns.AUTHORITATIVE_ANSWER, answers: [address], additionals })
  }

  #send(packet: Packet, to = group): void {
    if (this.#isClosed) return
    const socket = to.address.includes(':') ? this.#socket6 : this.#socket
    socket?.send(dns.encode(packet), to.port, to.address, (error) => {
      if (error !== null && to === group) this.close()
    })
  }
}
