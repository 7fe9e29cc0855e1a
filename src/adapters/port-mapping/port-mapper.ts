import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../errors/index.ts'
import { backoffMs } from '../../system/backoff.ts'
import { findGateway, type Gateway } from './gateway.ts'
import { externalAddressOf, isUnreachable, searchRouter } from './probe.ts'
import type { Lease, LocalPort, MappingProtocol, Router } from './router.ts'

/** Where the router forwards this node's ports. A port that it refused is undefined. */
export interface Mapped {
  readonly protocol: MappingProtocol
  readonly address: string
  readonly linkPort: number | undefined
  /** For UDP, and for TCP too if the router grants the same number. */
  readonly overlayPort: number | undefined
}

export interface PortMapperInit {
  /** TCP. */
  readonly linkPort: number
  /** UDP and TCP. */
  readonly overlayPort: number
  /** Called when the mappings change, and when there is a new reason why there are none. */
  readonly onChange: (mapped: Mapped | { readonly failure: string }) => void
  /** Tests shorten it. */
  readonly renewMs?: number
}

/** How long the ports stay open after the machine has lost power. */
const leaseSeconds = 1_200

/** Far more often than the lease needs: a router that restarts, or gets another address, does not tell us. */
const renewMsDefault = 120_000

/** The search for a router is repeated with backoff. */
const searchMs = { min: 5_000, max: 600_000 }

/** Removing the mappings must not hold up a shutdown. */
const unmapTimeoutMs = 2_000

/** Keeps this node's ports forwarded by the default gateway, from its construction until `stop`. */
export class PortMapper {
  readonly #init: PortMapperInit
  readonly #stopping = new AbortController()
  readonly #running: Promise<void>
  #current: { readonly gateway: Gateway; readonly router: Router } | undefined
  /** By transport and local port. */
  readonly #leases = new Map<string, Lease>()
  #reported = ''

  constructor(init: PortMapperInit) {
    this.#init = init
    this.#running = this.#run(this.#stopping.signal)
  }

  /** Removes the mappings. Those that the router does not remove in time expire. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
    const signal = AbortSignal.timeout(unmapTimeoutMs)
    const router = this.#current?.router
    await Promise.allSettled([...this.#leases.values()].map(async (lease) => router?.unmap(lease, signal)))
    this.#leases.clear()
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { renewMs = renewMsDefault } = this.#init
    let failures = 0
    while (!signal.aborted) {
      let waitMs: number
      try {
        this.#report(await this.#renew(signal))
        failures = 0
        const halves = [...this.#leases.values()].map(({ seconds }) => Math.max(searchMs.min, seconds * 500))
        waitMs = Math.min(renewMs, ...halves)
      } catch (error) {
        if (signal.aborted) return
        this.#report({ failure: messageOf(error) })
        waitMs = backoffMs({ firstMs: Math.min(renewMs, searchMs.min), maxMs: searchMs.max }, failures++)
      }
      await sleep(waitMs, undefined, { signal }).catch(() => undefined)
    }
  }

  async #renew(signal: AbortSignal): Promise<Mapped> {
    const { router, externalAddress: address } = await this.#findRouter(signal)
    if (isUnreachable(address)) throw new Error(`the router is behind another NAT: its address is ${address}`)
    const { linkPort, overlayPort } = this.#init
    const refusals: unknown[] = []
    const map = async (local: LocalPort, preferred?: number): Promise<number | undefined> => {
      const key = `${local.transport} ${local.port}`
      const externalPort = this.#leases.get(key)?.externalPort ?? preferred ?? local.port
      try {
        const lease = await router.map({ ...local, externalPort, seconds: leaseSeconds }, signal)
        if (lease.externalPort === 0 || lease.seconds === 0) throw new Error('refused')
        this.#leases.set(key, lease)
        return lease.externalPort
      } catch (error) {
        signal.throwIfAborted()
        refusals.push(error)
        return undefined
      }
    }
    const overlay = await map({ transport: 'udp', port: overlayPort })
    if (overlay !== undefined) await map({ transport: 'tcp', port: overlayPort }, overlay)
    const link = await map({ transport: 'tcp', port: linkPort })
    if (overlay === undefined && link === undefined)
      throw new Error(`the router maps no port by ${router.protocol}: ${messageOf(refusals[0])}`)
    return { protocol: router.protocol, address, linkPort: link, overlayPort: overlay }
  }

  /** The router of the last time if it still responds. After a restart, it may listen on another port. */
  async #findRouter(signal: AbortSignal): Promise<{ router: Router; externalAddress: string }> {
    const gateway = await findGateway()
    if (gateway === undefined) throw new Error('this machine has no IPv4 default gateway')
    const known = this.#current
    if (known?.gateway.address === gateway.address && known.gateway.localAddress === gateway.localAddress) {
      const externalAddress = await externalAddressOf(known.router, signal).catch(() => undefined)
      if (externalAddress !== undefined) return { router: known.router, externalAddress }
    }
    const searching = new AbortController()
    try {
      const found = await Promise.any(searchRouter(gateway, AbortSignal.any([signal, searching.signal])))
      this.#current = { gateway, router: found.router }
      return found
    } catch (cause) {
      throw new Error(`the router ${gateway.address} offers neither NAT-PMP nor UPnP`, { cause })
    } finally {
      searching.abort()
    }
  }

  #report(state: Parameters<PortMapperInit['onChange']>[0]): void {
    const text = JSON.stringify(state)
    if (text === this.#reported) return
    this.#reported = text
    this.#init.onChange(state)
  }
}
