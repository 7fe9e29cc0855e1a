import { isIPv4 } from 'node:net'
import { isPrivate } from '../../core/overlay/path.ts'
import { findGateway, type Gateway } from './gateway.ts'
import { natPmpRouter } from './nat-pmp.ts'
import type { MappingProtocol, Router } from './router.ts'
import { findUpnpRouter } from './upnp.ts'

/** What the router offers. */
export interface PortMappingOffer {
  /** Undefined: the machine has no IPv4 default gateway. */
  readonly gateway: string | undefined
  readonly protocols: readonly MappingProtocol[]
  /** As the router reports it; undefined if it does not. */
  readonly externalAddress: string | undefined
  /** Whether that address is private: the router is behind another NAT, and a mapping would not help. */
  readonly isBehindNat: boolean
}

/** A router that has responded. */
export interface FoundRouter {
  readonly router: Router
  readonly externalAddress: string
}

/** Whether no machine on the internet can reach this IPv4 address: it is private, multicast or reserved. */
export function isUnreachable(address: string): boolean {
  return isPrivate(address) || Number.parseInt(address, 10) >= 224
}

/** A router's external address. Rejects if it has none. */
export async function externalAddressOf(router: Router, signal: AbortSignal): Promise<string> {
  const address = await router.externalAddress(signal)
  if (!isIPv4(address) || address === '0.0.0.0') throw new Error('it has no external address')
  return address
}

/** Asks the gateway in each protocol. A promise rejects if it does not speak that one. */
export function searchRouter(gateway: Gateway, signal: AbortSignal): Promise<FoundRouter>[] {
  return [Promise.resolve(natPmpRouter(gateway)), findUpnpRouter(gateway, signal)].map(async (found) => {
    const router = await found
    return { router, externalAddress: await externalAddressOf(router, signal) }
  })
}

/** Asks the router what it offers, and maps nothing. Takes about 3 s; when aborted, returns what it has learnt. */
export async function probePortMapping(signal: AbortSignal): Promise<PortMappingOffer> {
  const gateway = await findGateway().catch(() => undefined)
  const results = await Promise.allSettled(gateway === undefined ? [] : searchRouter(gateway, signal))
  const found = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  const externalAddress = found[0]?.externalAddress
  return {
    gateway: gateway?.address,
    protocols: found.map(({ router }) => router.protocol),
    externalAddress,
    isBehindNat: externalAddress !== undefined && isUnreachable(externalAddress),
  }
}
