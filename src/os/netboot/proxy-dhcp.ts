import { allArchitectures } from '../../system/architectures.ts'
import type { Architecture } from '../model/manifest.ts'

// Proxy DHCP (PXE 2.1, and UEFI 2.10, chapter 24): tells firmware what to boot, and leaves addresses to the network's own
// DHCP server.

/** A firmware's question for something to boot. */
export interface BootRequest {
  /** `discover` is broadcast to port 67. PXE firmware then sends a `request` to port 4011. */
  readonly type: 'discover' | 'request'
  readonly protocol: 'PXE' | 'HTTP'
  /** Undefined for BIOS and for 32-bit firmware. */
  readonly architecture: Architecture | undefined
  readonly mac: string
  /** The fixed fields, most of which a reply repeats. */
  readonly header: Buffer
  readonly uuid: Buffer | undefined
}

const field = {
  hops: 3,
  offered: 16,
  server: 20,
  relay: 24,
  mac: 28,
  serverName: 44,
  file: 108,
  cookie: 236,
  options: 240,
}
const option = { pad: 0, type: 53, server: 54, vendor: 60, file: 67, architecture: 93, uuid: 97, end: 255 }
const cookie = 0x63_82_53_63
/** BOOTP's size, below which some firmware drops a packet. */
const packetBytesMin = 300

/** Values of option 93, from IANA's list of processor architectures. */
export const clientTypes: Readonly<
  Record<Architecture, Readonly<Record<BootRequest['protocol'], readonly number[]>>>
> = {
  x86_64: { PXE: [7, 9], HTTP: [16] },
  aarch64: { PXE: [11], HTTP: [19] },
}

/** Undefined for every other packet, also for one that a router has relayed from another network. */
export function readBootRequest(packet: Buffer): BootRequest | undefined {
  const isEthernetRequest = packet[0] === 1 && packet[1] === 1 && packet[2] === 6
  if (packet.length < field.options || !isEthernetRequest) return undefined
  if (packet.readUInt32BE(field.cookie) !== cookie || packet.readUInt32BE(field.relay) !== 0) return undefined
  const options = readOptions(packet.subarray(field.options))
  const type = ({ 1: 'discover', 3: 'request' } as const)[options?.get(option.type)?.[0] ?? 0]
  const vendor = options?.get(option.vendor)?.toString('latin1') ?? ''
  const protocol = (['PXE', 'HTTP'] as const).find((each) => vendor.startsWith(`${each}Client`))
  if (options === undefined || type === undefined || protocol === undefined) return undefined
  const stated = options.get(option.architecture) ?? Buffer.alloc(0)
  const client = stated.length >= 2 ? stated.readUInt16BE() : -1
  const uuid = options.get(option.uuid)
  return {
    type,
    protocol,
    architecture: allArchitectures.find((each) => clientTypes[each][protocol].includes(client)),
    mac: packet.toString('hex', field.mac, field.mac + 6).replaceAll(/..(?!$)/g, '$&:'),
    header: packet.subarray(0, field.serverName),
    uuid: uuid?.length === 17 ? uuid : undefined,
  }
}

/** Undefined if one is cut off. */
function readOptions(bytes: Buffer): ReadonlyMap<number, Buffer> | undefined {
  const options = new Map<number, Buffer>()
  for (let at = 0; at < bytes.length && bytes[at] !== option.end;) {
    const code = bytes[at++]!
    if (code === option.pad) continue
    const length = bytes[at++]
    if (length === undefined || at + length > bytes.length) return undefined
    options.set(code, bytes.subarray(at, (at += length)))
  }
  return options
}

/** @param file a name on the TFTP server, or a URL */
export function bootReply(
  { type, protocol, header, uuid }: BootRequest,
  server: string,
  file: string,
): Buffer {
  const address = server.split('.').map(Number)
  const fixed = Buffer.alloc(field.options)
  fixed.set(header)
  fixed[0] = 2
  fixed[field.hops] = 0
  fixed.writeUInt32BE(0, field.offered)
  fixed.set(address, field.server)
  fixed.write(file, field.file, 'latin1')
  fixed.writeUInt32BE(cookie, field.cookie)
  const encoded = (code: number, value: Iterable<number>): number[] => [code, [...value].length, ...value]
  const options = Buffer.from([
    ...encoded(option.type, [type === 'discover' ? 2 : 5]),
    ...encoded(option.server, address),
    ...encoded(option.vendor, Buffer.from(`${protocol}Client`)),
    ...(protocol === 'HTTP' ? encoded(option.file, Buffer.from(file)) : []),
    ...(uuid === undefined ? [] : encoded(option.uuid, uuid)),
    option.end,
  ])
  return Buffer.concat([fixed, options], Math.max(packetBytesMin, fixed.length + options.length))
}
