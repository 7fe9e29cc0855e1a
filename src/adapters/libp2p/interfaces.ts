import { BlockList, isIPv4 } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { Multiaddr } from '@multiformats/multiaddr'
import { endpointsMax, localNetworksMax } from '../../core/model/limits.ts'
import { isContainerLink } from '../../core/overlay/container-links.ts'
import { sameIp } from '../../core/overlay/ip-bytes.ts'
import type { NetworkEvent } from '../../core/ports.ts'
import { readIfPossible } from '../../system/files.ts'
import type { NetworkInit } from './settings.ts'

/** One address of a device. */
export interface InterfaceAddress {
  readonly device: string
  /** The kernel's number of the device. One that was deleted and made again has another number. */
  readonly index: number
  readonly family: 4 | 6
  readonly address: string
  /** `address/prefix`. */
  readonly cidr: string
  readonly linkLocal: boolean
}

/** What the machine's own links are at one moment. Sorted, so that two scans compare as text. */
export interface LinkScan {
  /** Addresses of the underlay: no loopback, no overlay, no containers. */
  readonly addresses: readonly InterfaceAddress[]
  /** Networks of the excluded devices: never dialled, never accepted from. */
  readonly excluded: readonly InterfaceAddress[]
  /** True if some device of the underlay has a carrier. */
  readonly linkUp: boolean
}

/**
 * Reads the machine's links. `excludeDevices` names the overlay's own device. `shared` are virtual IPs, which move
 * between nodes and so cannot identify this one.
 */
export function scanLinks(excludeDevices: readonly string[], shared: readonly string[] = []): LinkScan {
  const addresses: InterfaceAddress[] = []
  const excluded: InterfaceAddress[] = []
  let linkUp = false
  for (const [device, list] of Object.entries(networkInterfaces())) {
    const own = excludeDevices.includes(device)
    if (!own && (device === 'lo' || isContainerLink(device))) continue
    linkUp ||= !own && hasCarrier(device)
    const index = Number(readDevice(device, 'ifindex') ?? 0)
    for (const entry of list ?? []) {
      if (entry.internal || entry.cidr === null || shared.some((each) => sameIp(each, entry.address)))
        continue
      const address: InterfaceAddress = {
        device,
        index,
        family: entry.family === 'IPv4' ? 4 : 6,
        address: entry.address,
        cidr: entry.cidr,
        linkLocal: isLinkLocal(entry.address),
      }
      ;(own ? excluded : addresses).push(address)
    }
  }
  return { addresses: addresses.toSorted(byText), excluded: excluded.toSorted(byText), linkUp }
}

/** True if two scans are equal. */
function sameLinks(a: LinkScan, b: LinkScan): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

/** Multiaddrs under which other machines can dial this one, at most `max`. */
export function ownEndpoints(scan: LinkScan, port: number, max: number): string[] {
  return scan.addresses
    .filter((address) => !address.linkLocal)
    .map((address) => `/ip${address.family}/${address.address}/tcp/${port}`)
    .slice(0, max)
}

/** The networks that the machine is on, as `address/prefix` of its own addresses, without IPv6 link-local ones. */
export function localNetworks(scan: LinkScan, max: number): string[] {
  return scan.addresses
    .filter((address) => !address.linkLocal)
    .map((address) => address.cidr)
    .slice(0, max)
}

/** True if `ip` lies in a network of an excluded device, so that a connection would run inside the overlay. */
export function isExcluded(scan: LinkScan, ip: string): boolean {
  if (scan.excluded.length === 0) return false
  const list = new BlockList()
  for (const { cidr, family } of scan.excluded) {
    const [network = '', prefix = ''] = cidr.split('/')
    // Link-local addresses exist on every device alike: they say nothing of the overlay.
    if (!isLinkLocal(network)) list.addSubnet(network, Number(prefix), family === 4 ? 'ipv4' : 'ipv6')
  }
  return list.check(ip, isIPv4(ip) ? 'ipv4' : 'ipv6')
}

/** True for an IPv6 link-local address. */
export function isLinkLocal(ip: string): boolean {
  return /^fe[89ab]/i.test(ip)
}

function hasCarrier(device: string): boolean {
  // Reading the carrier of a device that is down fails, and outside Linux there is no such file.
  const carrier = readDevice(device, 'carrier')
  return carrier === undefined ? process.platform !== 'linux' : carrier === '1'
}

function readDevice(device: string, name: 'carrier' | 'ifindex'): string | undefined {
  return readIfPossible(`/sys/class/net/${device}/${name}`)?.trim()
}

function byText(a: InterfaceAddress, b: InterfaceAddress): number {
  const left = `${a.device} ${a.family} ${a.cidr}`
  const right = `${b.device} ${b.family} ${b.cidr}`
  return left < right ? -1 : left > right ? 1 : 0
}

/** This machine's links as the last scan saw them, and which addresses are its own. */
export class OwnLinks {
  /** Where this agent listens; 0 before it does. */
  port = 0
  readonly #init: Pick<NetworkInit, 'excludeDevices' | 'sharedAddresses'>
  #scan: LinkScan

  constructor(init: Pick<NetworkInit, 'excludeDevices' | 'sharedAddresses'>) {
    this.#init = init
    this.#scan = this.#scanLinks()
  }

  get scan(): LinkScan {
    return this.#scan
  }

  /** Scans again. Returns whether anything changed. */
  rescan(): boolean {
    const before = this.#scan
    this.#scan = this.#scanLinks()
    return !sameLinks(before, this.#scan)
  }

  /** The machine's addresses as `address/prefix`, including those that move between machines. */
  get networks(): readonly string[] {
    const shared = (this.#init.sharedAddresses ?? []).map((each) => `${each}/${isIPv4(each) ? 32 : 128}`)
    return [...localNetworks(this.#scan, Number.POSITIVE_INFINITY), ...shared]
  }

  /** The event that reports them to the core. `further` are endpoints beyond the machine's interfaces. */
  event(further: readonly string[] = []): NetworkEvent {
    const added = further.slice(0, endpointsMax / 2)
    const own = ownEndpoints(this.#scan, this.port, endpointsMax - added.length)
    return {
      kind: 'machine-changed',
      endpoints: [...new Set([...own, ...added])],
      localNetworks: localNetworks(this.#scan, localNetworksMax),
      linkUp: this.#scan.linkUp,
    }
  }

  isOwn(address: Multiaddr): boolean {
    const ip = ipOf(address)
    return this.#scan.addresses.some((own) => own.address === ip && !own.linkLocal)
  }

  /** Whether this agent itself listens there. */
  isHere(address: Multiaddr): boolean {
    const port = address.getComponents().find(({ name }) => name === 'tcp')?.value
    const isLoopback = /^(127\.|::1$)/.test(ipOf(address) ?? '')
    return port === String(this.port) && (isLoopback || this.isOwn(address))
  }

  /** Whether a peer may be there. Another machine can have an address of ours, for example that of a container bridge. */
  isUsable(address: Multiaddr): boolean {
    const ip = ipOf(address)
    return ip === undefined || !(isExcluded(this.#scan, ip) || this.isHere(address))
  }

  #scanLinks(): LinkScan {
    return scanLinks(this.#init.excludeDevices ?? [], this.#init.sharedAddresses)
  }
}

function ipOf(address: Multiaddr): string | undefined {
  return address.getComponents().find(({ name }) => name === 'ip4' || name === 'ip6')?.value
}
