import type { KeyObject } from 'node:crypto'
import { createSocket } from 'node:dgram'
import type { RemoteInfo, Socket } from 'node:dgram'
import { networkInterfaces } from 'node:os'
import type { NodeId } from '../../core/model/ids.ts'
import { endpointsMax, membersMax } from '../../core/model/limits.ts'
import { drawSession } from './admission.ts'
import { beaconKey, dialAddress, group4, group6, openCall, replyTo, sealCall, searchFrom } from './beacon.ts'
import { withoutPeer } from './endpoints.ts'
import { isLinkLocal } from './interfaces.ts'
import { Mdns } from './mdns.ts'
import type { HandshakeKeys, NetworkLogger } from './settings.ts'
import { beaconPort } from './settings.ts'

const roundMs = 1_000

/** An address is forgotten, and a search whose results are not read pauses, after this many rounds. */
const lastsRounds = 8

/** For each machine, its multiaddrs and the round in which each was last heard. */
type Sightings = Map<NodeId, Map<string, number>>

/**
 * Finds the machines of one token on this computer's links. It asks their beacons from an ephemeral port, which needs no
 * privileges, and no rule in a firewall that admits unicast replies to a multicast, as that of Windows does. While none
 * replies it also asks by mDNS, which Linux desktops admit.
 */
export class LanSearch {
  readonly #self: NodeId
  readonly #keys: readonly KeyObject[]
  readonly #mdns: readonly Mdns[]
  readonly #session = drawSession()
  readonly #sockets = new Map<string, Socket>()
  readonly #replied: Sightings = new Map()
  /** Anyone can forge these. */
  readonly #unverified: Sightings = new Map()
  #timer: NodeJS.Timeout | undefined
  #round = 0
  #readInRound = 0
  #counter = 0
  #isStopped = false

  constructor(self: NodeId, keys: readonly HandshakeKeys[], logger: NetworkLogger) {
    this.#self = self
    this.#keys = keys.map(({ admissionKey }) => beaconKey(admissionKey))
    const onFound = (peer: NodeId, endpoints: readonly string[]): void => {
      for (const each of endpoints) this.#note(this.#unverified, peer, withoutPeer(each))
    }
    this.#mdns = keys.map(
      ({ discoveryTag }) => new Mdns({ tag: () => discoveryTag, addresses: () => [], onFound, logger }),
    )
  }

  /** The machines that have answered lately. Starts the search, or keeps it going. */
  poll(): readonly NodeId[] {
    this.#readInRound = this.#round
    if (this.#timer === undefined && !this.#isStopped) {
      this.#timer = setInterval(() => this.#nextRound(), roundMs)
      this.#askAll()
    }
    return [...(this.#replied.size > 0 ? this.#replied : this.#unverified).keys()]
  }

  endpointsOf(peer: NodeId): readonly string[] {
    return [...((this.#replied.get(peer) ?? this.#unverified.get(peer))?.keys() ?? [])]
  }

  stop(): void {
    this.#isStopped = true
    this.#pause()
  }

  #pause(): void {
    clearInterval(this.#timer)
    this.#timer = undefined
    for (const name of this.#sockets.keys()) this.#close(name)
    this.#useMdns(false)
  }

  #nextRound(): void {
    const oldest = ++this.#round - lastsRounds
    if (this.#readInRound < oldest) return this.#pause()
    for (const sightings of [this.#replied, this.#unverified]) {
      for (const [peer, endpoints] of sightings) {
        for (const [endpoint, round] of endpoints) if (round < oldest) endpoints.delete(endpoint)
        if (endpoints.size === 0) sightings.delete(peer)
      }
    }
    this.#useMdns(this.#replied.size === 0)
    this.#askAll()
  }

  #useMdns(isWanted: boolean): void {
    const intervals = { queryMs: 2 * roundMs, answerMs: roundMs }
    for (const mdns of this.#mdns)
      (isWanted ? mdns.setIntervals(intervals) : mdns.stop()).catch(() => undefined)
  }

  #askAll(): void {
    const links = new Map(searchedLinks().map((link) => [link.bound, link]))
    for (const name of this.#sockets.keys()) if (!links.has(name)) this.#close(name)
    for (const [name, link] of links) {
      const socket = this.#sockets.get(name) ?? this.#open(link)
      for (const key of this.#keys) {
        const call = { peer: this.#self, port: 0, session: this.#session, counter: ++this.#counter }
        const packet = sealCall(key, call, searchFrom(link.address))
        socket.send(packet, beaconPort, link.family === 4 ? group4 : group6, () => undefined)
      }
    }
  }

  /** If it fails, the next round retries. */
  #open({ family, bound }: SearchedLink): Socket {
    const socket = createSocket(family === 4 ? 'udp4' : 'udp6')
    this.#sockets.set(bound, socket)
    socket.on('error', () => this.#close(bound)).on('message', (packet, from) => this.#onReply(packet, from))
    return socket.bind(0, bound, () => {
      try {
        socket.setMulticastInterface(bound)
      } catch {
        // The bound address selects the link on most systems.
      }
    })
  }

  #close(name: string): void {
    this.#sockets.get(name)?.close()
    this.#sockets.delete(name)
  }

  #onReply(packet: Uint8Array, from: RemoteInfo): void {
    for (const key of this.#keys) {
      const call = openCall(key, packet, replyTo(this.#session))
      if (call !== undefined) this.#note(this.#replied, call.peer, dialAddress(from, call.port))
    }
  }

  #note(sightings: Sightings, peer: NodeId, endpoint: string): void {
    if (!sightings.has(peer) && sightings.size >= membersMax) return
    const endpoints = sightings.get(peer) ?? new Map<string, number>()
    if (endpoints.has(endpoint) || endpoints.size < endpointsMax) endpoints.set(endpoint, this.#round)
    sightings.set(peer, endpoints)
  }
}

interface SearchedLink {
  readonly family: 4 | 6
  readonly address: string
  /** The address with its zone. */
  readonly bound: string
}

/** Bridges count too: the machines may be virtual ones on this computer. */
function searchedLinks(): readonly SearchedLink[] {
  return Object.entries(networkInterfaces()).flatMap(([device, addresses = []]) =>
    addresses.flatMap(({ internal, family, address, scopeid }): SearchedLink[] => {
      if (internal) return []
      if (family === 'IPv4') return [{ family: 4, address, bound: address }]
      const zone = process.platform === 'win32' ? scopeid : device
      return isLinkLocal(address) ? [{ family: 6, address, bound: `${address}%${zone}` }] : []
    }),
  )
}
