// What the two ends of a link tell each other about addresses, and the path that follows from it.
import type { Connection } from '@libp2p/interface'
import { parseAddress } from '../../core/addresses/ip.ts'
import { contains, parsePrefix } from '../../core/addresses/prefix.ts'
import type { Codec } from '../../core/model/codec.ts'
import { boolean, CodecError, decodeStrict, integer, list, ownState, text } from '../../core/model/codec.ts'
import { endpointsMax } from '../../core/model/limits.ts'
import { isPrivate, isRoutable, multiaddrHost } from '../../core/overlay/path.ts'
import type { LinkPath } from '../../core/ports.ts'
import { isCircuit, portOf } from './endpoints.ts'

/** The extension of a hello. */
export interface AddressReport {
  /** The sender's own addresses, as `address/prefix`. */
  readonly networks: readonly string[]
  /** Where the sender listens. */
  readonly port: number
  /** The receiver's end of the connection, as the sender sees it. Empty and 0 on a circuit. */
  readonly seenHost: string
  readonly seenPort: number
  /** Whether the sender relays for others. */
  readonly relays: boolean
}

const reportCodec: Codec<AddressReport> = ownState({
  networks: list(text(64), endpointsMax),
  port: integer(0, 65_535),
  seenHost: text(64),
  seenPort: integer(0, 65_535),
  relays: boolean,
})

/** This node's report on a connection. */
export function reportFor(
  { remoteAddr }: Pick<Connection, 'remoteAddr'>,
  own: Pick<AddressReport, 'networks' | 'port' | 'relays'>,
): AddressReport {
  const seenHost = multiaddrHost(remoteAddr.toString())?.split('%')[0] ?? ''
  const isShared = (network: string): number => Number(isInside(seenHost, [network]))
  // If there are too many, those that this connection probably uses come first.
  const networks = own.networks.toSorted((a, b) => isShared(b) - isShared(a)).slice(0, endpointsMax)
  return { ...own, networks, seenHost, seenPort: portOf(remoteAddr.toString()) ?? 0 }
}

/** Undefined if there is none, or it cannot be read. */
export function decodeReport(bytes: Uint8Array): AddressReport | undefined {
  try {
    return bytes.length === 0 ? undefined : decodeStrict(reportCodec, bytes)
  } catch (error) {
    if (error instanceof CodecError) return undefined
    throw error
  }
}

/** The path of a link. Both ends have the same two reports, so they agree. */
export function pathOf(endpoint: string, own: AddressReport, theirs: AddressReport | undefined): LinkPath {
  if (isCircuit(endpoint)) return 'relayed'
  const isNear = ({ seenHost, networks }: AddressReport): boolean => isInside(seenHost, networks)
  if (theirs === undefined) return isNear(own) || isPrivate(own.seenHost) ? 'lan' : 'direct'
  if (!isUntranslated(own, theirs)) return 'direct'
  const arePrivate = isPrivate(own.seenHost) && isPrivate(theirs.seenHost)
  return arePrivate || isNear(own) || isNear(theirs) ? 'lan' : 'direct'
}

/** Whether each end is seen at one of its own addresses. */
export function isUntranslated(own: AddressReport, theirs: AddressReport): boolean {
  return isAmong(own.seenHost, theirs.networks) && isAmong(theirs.seenHost, own.networks)
}

/** Whether an IP address lies in one of these networks. */
export function isInside(host: string, networks: readonly string[]): boolean {
  const address = parseAddress(host)
  return networks.some((network) => {
    const prefix = parsePrefix(network)
    return address !== undefined && prefix !== undefined && contains(prefix, address)
  })
}

/** Whether an IP address is a machine's own: one of its `address/prefix`, or loopback or link-local. */
export function isAmong(host: string, networks: readonly string[]): boolean {
  const value = parseAddress(host)?.value
  return !isRoutable(host) || networks.some((each) => parseAddress(each.split('/')[0] ?? '')?.value === value)
}
