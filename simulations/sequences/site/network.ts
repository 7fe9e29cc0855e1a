import { lockoutDetails } from '../../../src/adapters/libp2p/admission.ts'
import type { ConnectionGater } from '../../../src/adapters/libp2p/connection-gater.ts'
import type { Hash, NodeId } from '../../../src/core/model/ids.ts'
import type { Message } from '../../../src/core/model/message.ts'
import type { AccessList, ChunkExchange, Network, NetworkEvent, PeerStatus } from '../../../src/core/ports.ts'
import type { SiteExchange, SiteResponder } from '../../../src/core/model/site-ports.ts'
import { Process } from '../sandbox/time.ts'

const latencyMs = 2
const dialMs = 100

/** One switch, on which every agent discovers every other. */
export class Lan {
  readonly hosts = new Set<Host>()
  /** This machine's cable is pulled. */
  #isolated: number | undefined

  isolate(machine: number | undefined): void {
    this.#isolated = machine
    this.update()
  }

  reaches(a: number, b: number): boolean {
    return (a === this.#isolated) === (b === this.#isolated)
  }

  update(): void {
    for (const host of this.hosts) host.update()
  }
}

/** One agent's links. The production gater decides which there are. */
export class Host implements Network, ChunkExchange {
  readonly self: NodeId
  readonly gater: ConnectionGater
  readonly #lan: Lan
  readonly #machine: number
  readonly #endpoint: string
  readonly #process = Process.current
  readonly #links = new Map<NodeId, { readonly host: Host; readonly protocol: string }>()
  readonly #refusals = new WeakMap<Host, string>()
  readonly #responders = new Map<string, SiteResponder>()
  #onEvent: (event: NetworkEvent) => void = () => undefined
  #read: (chunk: Hash) => Promise<Uint8Array | undefined> = async () => undefined

  constructor(lan: Lan, machine: number, self: NodeId, gater: ConnectionGater) {
    this.#lan = lan
    this.#machine = machine
    this.#endpoint = `/ip4/192.168.1.${machine}/tcp/4710`
    this.self = self
    this.gater = gater
  }

  async start(onEvent: (event: NetworkEvent) => void): Promise<void> {
    this.#onEvent = onEvent
    const localNetworks = ['192.168.1.0/24']
    this.#emit({ kind: 'machine-changed', endpoints: [this.#endpoint], localNetworks, linkUp: true })
    this.#process.onKill.add(() => void this.stop())
    this.#lan.hosts.add(this)
    this.#lan.update()
  }

  async stop(): Promise<void> {
    this.#lan.hosts.delete(this)
    this.#lan.update()
  }

  send(to: NodeId, message: Message): void {
    const host = this.#links.get(to)?.host
    if (host) host.#emit({ kind: 'message', from: this.self, message })
  }

  setDoor(accessList: AccessList): void {
    if (this.gater.setAccessList(accessList)) this.#lan.update()
  }

  setSecrets(secrets: readonly Uint8Array[]): void {
    if (this.gater.setSecrets(secrets)) this.#lan.update()
  }

  cutOff(peer: NodeId): void {
    const host = this.#links.get(peer)?.host
    if (host) this.#unlink(host)
    this.#process.after(60_000, () => this.update())
  }

  readonly keepPeers = (): undefined => undefined
  readonly setPace = (): undefined => undefined
  readonly nextCallInMs = (): undefined => undefined

  peers(): readonly PeerStatus[] {
    const state = { connected: true, rttMs: 2 * latencyMs, lastError: '', sinceMs: 0, retryInMs: undefined }
    return [...this.#links].map(([id, { host }]) => ({
      id,
      via: 'beacon',
      endpoint: host.#endpoint,
      ...state,
    }))
  }

  serve(read: (chunk: Hash) => Promise<Uint8Array | undefined>): void {
    this.#read = read
  }

  fetch(from: NodeId, chunk: Hash): Promise<Uint8Array | 'absent'> {
    const host = this.#links.get(from)?.host
    return new Promise((resolve, reject) => {
      this.#process.after(1_000, () => reject(new Error('the peer does not answer')))
      if (host?.gater.isMember(this.self) !== true) return
      const answer = (bytes?: Uint8Array): void =>
        this.#process.after(latencyMs, () => resolve(bytes ?? 'absent'))
      host.#process.after(latencyMs, () => void host.#read(chunk).then(answer, () => answer()))
    })
  }

  readonly volumes: SiteExchange = this.#exchange('volumes')
  readonly apps: SiteExchange = this.#exchange('apps')

  #exchange(protocol: string): SiteExchange {
    return {
      serve: (respond) => void this.#responders.set(protocol, respond),
      request: (peer, request) =>
        new Promise((resolve) => {
          const host = this.#links.get(peer)?.host
          if (host?.gater.isMember(this.self) !== true) return resolve('silent')
          const answer = (bytes?: Uint8Array): void =>
            this.#process.after(latencyMs, () => resolve(bytes ?? 'silent'))
          this.#process.after(5_000, answer)
          host.#process.after(
            latencyMs,
            () => void host.#responders.get(protocol)?.(request, this.self).then(answer),
          )
        }),
    }
  }

  /** Ends the links that may no longer be, and soon dials all other hosts. */
  update(): void {
    for (const [id, { host, protocol }] of this.#links)
      if (!this.#hears(host) || this.gater.refusal(id, protocol)) this.#unlink(host)
    this.#process.after(dialMs, () => {
      for (const host of this.#lan.hosts)
        if (this.#hears(host) && !this.#links.has(host.self)) this.#dial(host)
    })
  }

  #hears(host: Host): boolean {
    const { hosts } = this.#lan
    return (
      host !== this && hosts.has(this) && hosts.has(host) && this.#lan.reaches(this.#machine, host.#machine)
    )
  }

  #dial(host: Host): void {
    const known = host.gater.keys.map(({ discoveryTag }) => discoveryTag)
    const protocol = this.gater.keys.find(({ discoveryTag }) => known.includes(discoveryTag))?.noiseProtocol
    if (protocol === undefined || this.#refuses(host, protocol) || host.#refuses(this, protocol)) return
    this.#link(host, protocol)
    host.#link(this, protocol)
  }

  #refuses(host: Host, protocol: string): boolean {
    const refusal = this.gater.refusalOfNewLink(host.self, protocol)
    if (refusal === undefined) return false
    if (this.#refusals.get(host) === refusal.detail) return true
    this.#refusals.set(host, refusal.detail)
    this.#emit({ kind: 'peer-refused', peer: host.self, address: host.#endpoint, ...refusal })
    const code = refusal.detail === lockoutDetails.Banned ? 'Banned' : 'TokenRotated'
    if (code === 'Banned' || host.gater.isCurrent(protocol))
      host.#emit({ kind: 'peer-refused', peer: this.self, address: this.#endpoint, ...refusal, code })
    return true
  }

  #link(host: Host, protocol: string): void {
    this.#links.set(host.self, { host, protocol })
    this.#emit({ kind: 'peer-found', peer: host.self, via: 'beacon' })
    this.#emit({ kind: 'peer-up', peer: host.self, endpoint: host.#endpoint, via: 'beacon' })
  }

  #unlink(host: Host): void {
    if (!this.#links.delete(host.self)) return
    this.#emit({ kind: 'peer-down', peer: host.self, reason: 'the connection was closed' })
    host.#unlink(this)
  }

  #emit(event: NetworkEvent): void {
    this.#process.after(latencyMs, () => this.#onEvent(event))
  }
}
