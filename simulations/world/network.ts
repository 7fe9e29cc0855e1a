import { fullMeshMax } from '../../src/core/membership/contacts.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { Random } from '../../src/core/model/random.ts'
import type { Message } from '../../src/core/model/message.ts'
import type { RefusalCode } from '../../src/core/ports.ts'
import { ConnectionGater } from './connection-gater.ts'
import type { AccessEffect } from './connection-gater.ts'
import { addressOf } from './endpoint.ts'
import type { Endpoint, NetworkTold } from './endpoint.ts'
import { exponential, stream } from '../kernel/streams.ts'
import type { Timeline } from '../kernel/timeline.ts'
import type { Fault, Plan } from '../plan/plan.ts'
import { readAcross, readBack, readCorrupt, readWhole } from './frames.ts'
import type { Arrival } from './frames.ts'
import { between, pairKey } from './pairs.ts'
import type { Route } from './routes.ts'
import { Routes } from './routes.ts'

/** A connection whose other end is silent is given up after this. */
const silenceMs = [3_000, 15_000] as const
/** How many statements are lost while `loseWords` lasts. */
const statementsLost = 0.7
/** A peer that was lost is dialled again after this. */
const redialMs = [500, 4_000] as const
/** Machines that refuse each other try again after this: one of them may have been upgraded by then. */
const refusedRetryMs = [5_000, 15_000] as const
/** How long a peer that was cut off is refused. */
const refuseMs = 60_000
/** Machines of one segment hear each other's multicast after this (mean); others meet in the DHT. */
const discoveryMs = { multicast: 300, dht: 2_000 }
/** How much time a stale answer of the DHT costs: its addresses are dialled first, and fail. */
const staleMs = [5_000, 30_000] as const
/** On a large site a machine finds only this many others at its start, as a real one dials only so many. */
const foundMax = 8
/** On a site of up to this many machines, every machine finds all others. */
const everybodyMax = 128
/** Machines that find each other do not connect if both have this many links (adapter: `discoveredLinksMax`). */
const discoveredLinksMax = 48

/** How often links move to a better route, and those of a dead relay end. */
const rerouteMs = 1_000
/** How many links begin at a relay although there is a better route. */
const relayedFirst = 0.2
/** A link that carries nothing for this long is closed by an end that does not want it. */
const spareAfterMs = 60_000

/** A fault of links, not of a machine. */
export type LinkFault = Extract<Fault, { readonly from: number[] }>

interface Cut {
  readonly until: number
  readonly blocks: (from: number, to: number) => boolean
}

/**
 * The physical network of the site: which machines are connected, and when a message arrives, if it does. A whole cut
 * closes a connection after a silence. With a one-way cut or a clog messages are lost or late, and nobody is told.
 */
export class SimulatedNetwork {
  readonly #plan: Plan
  #deafUntil = Number.NEGATIVE_INFINITY
  readonly #timeline: Timeline
  readonly #endpoints: readonly Endpoint[]
  readonly #told: NetworkTold
  readonly #gater: ConnectionGater
  readonly #random: Random
  readonly #discovery: Random
  /** By machine: the machines that it is connected to, each with its identity; and the same by identity. */
  readonly #links: Map<number, NodeId>[]
  readonly #linksById: Map<NodeId, number>[]
  /** By machine: whom its core wants to be connected to. */
  readonly #kept: (readonly NodeId[])[]
  /** Machines that run under an identity, the lowest number first; clones share one. */
  readonly #holders = new Map<NodeId, readonly number[]>()
  readonly #cuts: Cut[] = []
  readonly #clogs: Cut[] = []
  readonly #corruptions: (Cut & { readonly share: number })[] = []
  readonly #echoes: (Cut & { readonly afterMs: number })[] = []
  readonly #refused = new Map<string, number>()
  readonly #dialling = new Set<string>()
  /** Pairs without a path that got one after the healing. */
  readonly #mended = new Set<string>()
  /** Only if the plan has `places`; and the route of each link, by pair. */
  readonly #routes: Routes | undefined
  readonly #taken = new Map<string, Route>()
  /** When each pair last exchanged a message; only where not all are connected to all. */
  readonly #usedAt: Map<string, number> | undefined
  #healedCore: ReadonlySet<number> = new Set()
  #serial = 0
  /** Serial of the last old message that the network has repeated: its sender has no part in that. */
  lastEcho = 0

  constructor(plan: Plan, timeline: Timeline, endpoints: readonly Endpoint[], told: NetworkTold) {
    this.#plan = plan
    this.#timeline = timeline
    this.#endpoints = endpoints
    this.#told = told
    this.#gater = new ConnectionGater(endpoints)
    this.#random = stream(plan.seed, 'network')
    this.#discovery = stream(plan.seed, 'discovery')
    this.#links = endpoints.map(() => new Map())
    this.#linksById = endpoints.map(() => new Map())
    this.#kept = endpoints.map(() => [])
    this.#usedAt = endpoints.length > fullMeshMax ? new Map() : undefined
    if (this.#usedAt !== undefined) this.#every(spareAfterMs / 6, () => this.#closeSpareLinks())
    this.#routes =
      plan.places &&
      new Routes(plan, {
        now: () => timeline.now,
        isHealed: (a, b) => this.#isHealed(a, b),
        serves: (relay, index) =>
          this.#links[relay]?.has(index) === true &&
          this.#taken.get(pairKey(relay, index))?.path !== 'relayed' &&
          !this.#blocked(relay, index),
      })
    if (this.#routes !== undefined) this.#every(rerouteMs, () => this.#reroute())
  }

  #every(intervalMs: number, act: () => void): void {
    this.#timeline.after(intervalMs, () => {
      act()
      this.#every(intervalMs, act)
    })
  }

  #closeSpareLinks(): void {
    for (const [index, links] of this.#links.entries()) {
      for (const [other, id] of links) {
        const isIdle = this.#timeline.now >= (this.#usedAt?.get(pairKey(index, other)) ?? 0) + spareAfterMs
        if (!isIdle || this.#kept[index]?.includes(id) === true) continue
        this.#down(index, other, id, 'spare')
        this.#down(other, index, undefined, 'spare')
      }
    }
  }

  /** Ends the links whose route is gone, and moves those that have a direct one now. */
  #reroute(): void {
    for (const [a, links] of this.#links.entries()) {
      for (const [b, id] of links) {
        const taken = this.#taken.get(pairKey(a, b))
        if (b < a || this.#endpoints[b]?.id !== id) continue
        const routes = this.#routes?.between(a, b) ?? []
        const [best] = routes
        if (!routes.some(({ path, relay }) => path === taken?.path && relay === taken.relay)) {
          this.#down(a, b, id, 'silent')
          this.#down(b, a, undefined, 'silent')
        } else if (best !== undefined && best.path !== taken?.path) {
          this.#taken.set(pairKey(a, b), best)
          this.#announce(a, b)
          this.#announce(b, a)
        }
      }
    }
  }

  /** Chooses the route of a new link. Returns false if there is none now. */
  #route(a: number, b: number): boolean {
    if (this.#routes === undefined || (this.#links[a]?.has(b) === true && this.#links[b]?.has(a) === true))
      return true
    const [best, next] = this.#routes.between(a, b)
    const route = (this.#discovery.unit() < relayedFirst ? next : undefined) ?? best
    if (route !== undefined) this.#taken.set(pairKey(a, b), route)
    return route !== undefined
  }

  /** Machines that this one is connected to. */
  linksOf(index: number): readonly number[] {
    return [...(this.#links[index] as Map<number, NodeId>).keys()]
  }

  /** Whether packets pass both ways now, as k3s and etcd need it. Only a relay forwards them. */
  reaches(a: number, b: number): boolean {
    if (a !== b && this.#routes?.between(a, b).length === 0) return false
    return !this.#blocked(a, b) && !this.#blocked(b, a) && !this.#hasNoPath(a, b)
  }

  /** A fault of links begins. */
  strike(fault: LinkFault): void {
    const { from, to } = fault
    const until = this.#timeline.now + fault.forMs
    const there = between(from, to)
    switch (fault.kind) {
      case 'cut':
        return this.#cut(there, fault.oneWay, until)
      case 'clog':
        this.#clogs.push({ until, blocks: there })
        return
      case 'detour':
        return this.#routes?.detour(there, until)
      case 'corrupt':
        this.#corruptions.push({ until, blocks: there, share: fault.share })
        return
      case 'echo':
        this.#echoes.push({ until, blocks: there, afterMs: fault.afterMs })
        return
    }
  }

  /** Messages on these links are lost, in both directions unless `oneWay`. */
  #cut(there: Cut['blocks'], oneWay: boolean, until: number): void {
    const blocks = oneWay ? there : (a: number, b: number): boolean => there(a, b) || there(b, a)
    this.#cuts.push({ until, blocks })
    if (oneWay) return
    this.#noticeCuts()
    this.#timeline.at(until, () => this.#redial(this.#endpoints.map(({ index }) => index)))
  }

  /** Ends all faults between these machines. */
  heal(core: readonly number[]): void {
    this.#healedCore = new Set(core)
    for (const pair of this.#refused.keys()) {
      if (pair.split(' ').every((index) => this.#healedCore.has(Number(index)))) this.#refused.delete(pair)
    }
    this.#redial(core)
  }

  /** An agent is about to start. Its core says at once who may come in. */
  starting(index: number): void {
    this.#gater.started(index)
  }

  /** A machine has started: it finds the others, and they find it. */
  started(index: number): void {
    const { stale: staleShare } = this.#plan.network
    const { id } = this.#endpoints[index] as Endpoint
    if (id === undefined) return
    this.#holders.set(
      id,
      [...(this.#holders.get(id) ?? []), index].toSorted((a, b) => a - b),
    )
    for (const other of this.#foundBy(index)) {
      const near = this.#sameSegment(index, other.index)
      const stale = !near && this.#discovery.unit() < staleShare
      const mean = near ? discoveryMs.multicast : discoveryMs.dht
      const wait = 5 + exponential(this.#discovery, mean) + (stale ? this.#discovery.between(...staleMs) : 0)
      const key = this.#pairNow(index, other.index)
      this.#timeline.after(stale ? wait / 4 : wait, () => {
        if (key !== this.#pairNow(index, other.index)) return
        this.#hear(index, other.index)
        const links = Math.min(this.#links[index]?.size ?? 0, this.#links[other.index]?.size ?? 0)
        if (links < discoveredLinksMax) this.#dial(index, other.index, stale ? wait : 0)
      })
    }
  }

  /** Whom a machine finds at its start. */
  #foundBy(index: number): readonly Endpoint[] {
    const others = this.#endpoints.filter((other) => other.index !== index && other.id !== undefined)
    return this.#isLarge ? this.#discovery.sample(others, foundMax) : others
  }

  /** A machine has lost its power: the others notice after a while. */
  stopped(index: number, orderly: boolean): void {
    const { id } = this.#endpoints[index] as Endpoint
    if (id !== undefined) {
      const rest = (this.#holders.get(id) ?? []).filter((holder) => holder !== index)
      if (rest.length === 0) this.#holders.delete(id)
      else this.#holders.set(id, rest)
    }
    this.#kept[index] = []
    for (const other of this.linksOf(index)) {
      const held = (this.#links[other] as Map<number, NodeId>).get(index)
      const boots = this.#endpoints[other]?.boots
      this.#timeline.after(orderly ? 5 : this.#random.between(...silenceMs), () => {
        if (this.#endpoints[other]?.boots === boots) this.#down(other, index, held, 'silent')
      })
    }
    ;(this.#links[index] as Map<number, NodeId>).clear()
    this.#linksById[index]?.clear()
  }

  /** The core of a machine wants to be connected to these. */
  keep(index: number, ids: readonly NodeId[]): void {
    this.#kept[index] = ids
    for (const id of ids) {
      const other = this.#machineOf(id)
      if (other === undefined || other === index) continue
      if (!(this.#links[index] as Map<number, NodeId>).has(other)) {
        this.#dial(index, other, this.#discovery.between(20, 200))
      }
    }
  }

  cutOff(index: number, id: NodeId): void {
    for (const [other, held] of this.#links[index] as Map<number, NodeId>)
      if (held === id) this.#refuse(index, other, held)
  }

  #refuse(index: number, other: number, held: NodeId): void {
    this.#refused.set(pairKey(index, other), this.#timeline.now + refuseMs)
    this.#down(index, other, held, 'cut off')
    this.#down(other, index, undefined, 'cut off')
    this.#timeline.after(refuseMs + 1_000, () => this.#dial(index, other, 0))
  }

  /** Most signed statements are lost for a while, and all else arrives. */
  loseStatements(forMs: number): void {
    this.#deafUntil = this.#timeline.now + forMs
  }

  /** How much longer most signed statements are lost. */
  get lossLeftMs(): number {
    return Math.max(0, this.#deafUntil - this.#timeline.now)
  }

  /** Sends a message to an identity. `raw`: it may be invalid, so the receiver's codec judges it. */
  send(from: number, id: NodeId, message: Message, raw = false): void {
    const to = this.#linkTo(from, id)
    const serial = ++this.#serial
    if (to === undefined) {
      const known = this.#machineOf(id)
      if (known !== undefined && known !== from) this.#dial(from, known, this.#discovery.between(50, 500))
      return
    }
    this.#told.sent(serial, from, to, message, id)
    this.#usedAt?.set(pairKey(from, to), this.#timeline.now)
    const healed = this.#isHealed(from, to)
    const random = this.#random
    const lossy = random.unit()
    const twice = random.unit()
    const delay = this.#delay(from, to, healed)
    const isUnheard = message.kind === 'statement' && this.#timeline.now < this.#deafUntil
    if (lossy < (isUnheard ? statementsLost : healed ? 0 : this.#plan.network.loss)) {
      return this.#told.dropped(serial, from, to, 'lost')
    }
    this.#deliverAfter(delay, serial, from, to, message, raw)
    if (!healed && twice < this.#plan.network.duplicate) {
      this.#deliverAfter(delay + this.#delay(from, to, healed), serial, from, to, message, raw)
    }
    if (this.#echoes.length > 0 && !healed) this.#echoAfter(delay, from, to, message, id)
  }

  #echoAfter(delay: number, from: number, to: number, message: Message, addressee: NodeId): void {
    const { now } = this.#timeline
    const echo = this.#echoes.find((one) => one.until > now && one.blocks(from, to))
    const id = this.#endpoints[from]?.id
    if (echo === undefined) return
    this.#timeline.after(delay + echo.afterMs, () => {
      if (this.#endpoints[from]?.id !== id || this.#isHealed(from, to)) return
      const serial = (this.lastEcho = ++this.#serial)
      this.#told.sent(serial, from, to, message, addressee)
      this.#deliverAfter(0, serial, from, to, message, false)
    })
  }

  #deliverAfter(
    delay: number,
    serial: number,
    from: number,
    to: number,
    message: Message,
    raw: boolean,
  ): void {
    const sender = this.#endpoints[from] as Endpoint
    const { id } = sender
    if (id === undefined) return
    const receiver = this.#endpoints[to] as Endpoint
    const { boots } = receiver
    this.#timeline.after(delay, () => {
      if (this.#blocked(from, to)) return this.#told.dropped(serial, from, to, 'cut')
      if (receiver.boots !== boots || receiver.id === undefined)
        return this.#told.dropped(serial, from, to, 'off')
      if ((this.#links[to] as Map<number, NodeId>).get(from) !== id)
        return this.#told.dropped(serial, from, to, 'down')
      const arrival = this.#arrived(from, to, message, raw)
      if (arrival !== undefined && arrival.kind !== 'message') {
        this.#told.dropped(serial, from, to, arrival.kind)
        if (arrival.kind === 'garbage') this.#blame(to, from, arrival.detail)
        return
      }
      const received = arrival === undefined ? message : arrival.message
      this.#told.delivered(serial, from, to, received)
      receiver.push({ kind: 'message', from: id, message: received })
    })
  }

  /** What the receiver decodes; undefined: the message itself, without the cost of the codec. */
  #arrived(from: number, to: number, message: Message, raw: boolean): Arrival | undefined {
    if (this.#corruptions.length > 0 && !this.#isHealed(from, to)) {
      const { now } = this.#timeline
      const one = this.#corruptions.find(({ until, blocks }) => until > now && blocks(from, to))
      if (one !== undefined && this.#random.unit() < one.share) return readCorrupt(message, this.#random)
    }
    if (raw) return readWhole(message)
    const receiver = this.#endpoints[to]?.release ?? 'current'
    const isAcross = (this.#endpoints[from]?.release ?? 'current') !== receiver
    const across = isAcross ? readAcross(message, receiver) : undefined
    // A tagged signature is an object that no codec carries: then only whether the message can be read matters.
    if (across?.kind === 'garbage') return across
    return this.#plan.crypto === 'real' ? (across ?? readBack(message)) : undefined
  }

  /** Treats an invalid frame as the production adapter does: the peer is named, and refused for a while. */
  #blame(index: number, other: number, detail: string): void {
    const held = (this.#links[index] as Map<number, NodeId>).get(other)
    if (held === undefined) return
    this.#turnAway(index, other, held, 'Garbage', detail)
    this.#refuse(index, other, held)
  }

  #delay(from: number, to: number, healed: boolean): number {
    const { delayMs, tail, tailMs } = this.#plan.network
    const random = this.#random
    let delay = random.between(...delayMs)
    if (!this.#sameSegment(from, to)) delay *= 4
    const slow = random.unit()
    if (!healed && slow < tail) delay += random.between(...tailMs) / Math.max(random.unit(), 0.01)
    if (healed) return delay
    const { now } = this.#timeline
    for (const clog of this.#clogs) {
      if (clog.until > now && clog.blocks(from, to)) delay = Math.max(delay, clog.until - now + delay)
    }
    return delay
  }

  #blocked(from: number, to: number): boolean {
    if (this.#isHealed(from, to)) return false
    const { now } = this.#timeline
    return this.#cuts.some((cut) => cut.until > now && cut.blocks(from, to))
  }

  #isHealed(a: number, b: number): boolean {
    return this.#healedCore.has(a) && this.#healedCore.has(b)
  }

  /** Two machines try to connect. */
  #dial(a: number, b: number, wait: number): void {
    const key = this.#pairNow(a, b)
    if (this.#dialling.has(key)) return
    if (this.#hasNoPath(a, b)) return
    this.#timeline.after(wait + 2, () => {
      this.#dialling.delete(key)
      if (key !== this.#pairNow(a, b)) return
      if (this.#endpoints[a]?.id === undefined || this.#endpoints[b]?.id === undefined) return
      if ((this.#refused.get(pairKey(a, b)) ?? 0) > this.#timeline.now) return
      if (this.#blocked(a, b) || this.#blocked(b, a) || !this.#route(a, b))
        return this.#dial(a, b, this.#discovery.between(...redialMs))
      if (this.#gater.refusal(a, b) !== undefined) return this.#refuseBoth(a, b)
      this.#up(a, b)
      this.#up(b, a)
    })
  }

  /** Whether these two cannot connect. Healed machines can, except an agent and a server that it can do without. */
  #hasNoPath(a: number, b: number): boolean {
    const { noPath, nats } = this.#plan
    const isPair = noPath.some(([c, d]) => (a === c && b === d) || (a === d && b === c))
    if (this.#isHealed(a, b)) return isPair && !this.#isMended(a, b)
    const [left = 0, right = 0] = [nats?.[a], nats?.[b]]
    return isPair || (left !== right && left > 0 && right > 0)
  }

  /** Once a path was needed it stays, even if the roles change. */
  #isMended(a: number, b: number): boolean {
    const key = pairKey(a, b)
    if (!this.#mended.has(key) && !this.#told.hasChoice(a, b)) this.#mended.add(key)
    return this.#mended.has(key)
  }

  /** The core of a machine changes who may come in: links that may no longer be end. */
  change(index: number, effect: AccessEffect): void {
    this.#gater.change(index, effect)
    for (const [other, held] of this.#links[index] as Map<number, NodeId>) {
      if (this.#gater.refusal(index, other, held) === undefined) continue
      this.#down(index, other, held, 'cut off')
      this.#down(other, index, undefined, 'cut off')
    }
  }

  /** Two machines that may not connect: each names the other one and refuses it. */
  #refuseBoth(a: number, b: number): void {
    for (const [index, other] of [
      [a, b],
      [b, a],
    ] as const) {
      const [peer, why] = [this.#endpoints[other]?.id, this.#gater.refusal(index, other)]
      if (peer === undefined || why === undefined) continue
      this.#turnAway(index, other, peer, why.code, why.detail)
    }
    this.#dial(a, b, this.#discovery.between(...refusedRetryMs))
  }

  #turnAway(index: number, other: number, peer: NodeId, code: RefusalCode, detail: string): void {
    this.#told.refused(index, peer, code)
    const address = addressOf(other)
    this.#endpoints[index]?.push({ kind: 'peer-refused', peer, address, code, detail })
  }

  #up(index: number, other: number): void {
    const links = this.#links[index] as Map<number, NodeId>
    const id = this.#endpoints[other]?.id
    if (id === undefined || links.get(other) === id) return
    // An identity has one connection: a copied key replaces the one before, which is closed at both ends.
    const isReplaced = links.has(other) || this.#linksById[index]?.has(id) === true
    for (const [machine, held] of isReplaced ? links : []) {
      if (held !== id && machine !== other) continue
      this.#down(index, machine, held, 'replaced')
      if (machine !== other) this.#down(machine, index, undefined, 'replaced')
    }
    links.set(other, id)
    this.#linksById[index]?.set(id, other)
    this.#usedAt?.set(pairKey(index, other), this.#timeline.now)
    this.#announce(index, other)
  }

  #announce(index: number, other: number): void {
    const peer = this.#links[index]?.get(other)
    if (peer === undefined) return
    this.#told.admitted(index, peer)
    const { path, relay } = this.#taken.get(pairKey(index, other)) ?? {}
    const route = {
      ...(path === undefined ? {} : { path }),
      ...(relay === undefined ? {} : { relay: this.#endpoints[relay]?.id ?? 'relay.example' }),
    }
    this.#endpoints[index]?.push({ kind: 'peer-up', peer, endpoint: addressOf(other), via: 'mdns', ...route })
  }

  #down(index: number, other: number, id: NodeId | undefined, reason: string): void {
    const links = this.#links[index] as Map<number, NodeId>
    const held = links.get(other)
    if (held === undefined || (id !== undefined && held !== id)) return
    links.delete(other)
    this.#linksById[index]?.delete(held)
    this.#endpoints[index]?.push({ kind: 'peer-down', peer: held, reason })
    this.#timeline.after(this.#discovery.between(...redialMs), () => {
      const isWanted = this.#usedAt === undefined || this.#kept[index]?.includes(held) === true
      if (isWanted && this.#endpoints[other]?.id !== undefined) this.#dial(index, other, 0)
    })
  }

  #hear(a: number, b: number): void {
    if (this.#blocked(a, b) || this.#blocked(b, a)) return
    const [left, right] = [this.#endpoints[a] as Endpoint, this.#endpoints[b] as Endpoint]
    const [leftId, rightId] = [left.id, right.id]
    if (leftId === undefined || rightId === undefined) return
    // Both ids were read before: either machine may lose its power while it handles the event.
    left.push({ kind: 'peer-found', peer: rightId, via: 'mdns' })
    right.push({ kind: 'peer-found', peer: leftId, via: 'mdns' })
  }

  /** Connections over a cut end after a silence. */
  #noticeCuts(): void {
    for (const { index, boots } of this.#endpoints) {
      for (const [other, id] of this.#links[index] as Map<number, NodeId>) {
        if (!this.#blocked(index, other) || other < index) continue
        this.#timeline.after(this.#random.between(...silenceMs), () => {
          if (!this.#blocked(index, other) || this.#endpoints[index]?.boots !== boots) return
          this.#down(index, other, id, 'silent')
          this.#down(other, index, undefined, 'silent')
        })
      }
    }
  }

  /** Reconnects machines: all pairs of a small site, on a large one only those that the cores want. */
  #redial(machines: readonly number[]): void {
    const among = new Set(machines)
    for (const a of machines) {
      if (this.#endpoints[a]?.id === undefined && this.#healedCore.size === 0) continue
      const others = this.#isLarge
        ? (this.#kept[a] ?? []).flatMap((id) => this.#machineOf(id) ?? [])
        : machines.filter((b) => b > a)
      for (const b of others) {
        if (a === b || !among.has(b) || this.#links[a]?.has(b) === true) continue
        this.#dial(a, b, this.#discovery.between(...redialMs))
      }
    }
  }

  #linkTo(from: number, id: NodeId): number | undefined {
    return this.#linksById[from]?.get(id)
  }

  #machineOf(id: NodeId): number | undefined {
    return this.#holders.get(id)?.[0]
  }

  get #isLarge(): boolean {
    return this.#endpoints.length > everybodyMax
  }

  #sameSegment(a: number, b: number): boolean {
    const { segments } = this.#plan
    return (segments[a] ?? 0) === (segments[b] ?? 0)
  }

  #pairNow(a: number, b: number): string {
    const [low, high] = a < b ? [a, b] : [b, a]
    return `${low} ${this.#endpoints[low]?.boots} ${high} ${this.#endpoints[high]?.boots}`
  }
}
