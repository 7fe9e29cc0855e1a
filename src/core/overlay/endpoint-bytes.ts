import { formatAddress } from '../addresses/ip.ts'
import { parseIp } from './ip-bytes.ts'
import type { UdpEndpoint } from './path.ts'

/** An endpoint on the wire: an IPv6 address, or an IPv4 address mapped into one (RFC 4291), and the port. */
export const endpointBytes = 18

const mappedPrefix = 0xffffn

/** Writes an endpoint without its zone. A host that is no address is written as `::`. */
export function writeEndpoint(bytes: Uint8Array, at: number, { host, port }: UdpEndpoint): void {
  const ip = parseIp(host.split('%')[0] ?? '') ?? new Uint8Array(16)
  bytes.fill(0, at, at + 10).fill(255, at + 10, at + 12)
  bytes.set(ip, at + 16 - ip.length)
  bytes.set([port >>> 8, port & 255], at + 16)
}

export function readEndpoint(bytes: Uint8Array, at: number): UdpEndpoint {
  const view = new DataView(bytes.buffer, bytes.byteOffset + at, endpointBytes)
  const value = (view.getBigUint64(0) << 64n) | view.getBigUint64(8)
  const host =
    value >> 32n === mappedPrefix
      ? formatAddress({ family: 4, value: value & 0xff_ff_ff_ffn })
      : formatAddress({ family: 6, value })
  return { host, port: view.getUint16(16) }
}
