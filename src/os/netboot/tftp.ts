import type { Socket } from 'node:dgram'

// The sending half of TFTP (RFC 1350), with the options for block size, transfer size and window size (RFC 2348, 2349, 7440).

export interface ReadRequest {
  readonly file: string
  /** Those that have a number as their value, by their names in lower case. */
  readonly options: ReadonlyMap<string, number>
}

const opcode = { read: 1, data: 3, acknowledgement: 4, error: 5, options: 6 }
/** Fills an Ethernet frame. Firmware is bad at reassembling fragments. */
const blockBytesMax = 1_468
const windowBlocksMax = 16
const resend = { afterMs: 1_000, timesMax: 10 }

/** Undefined for every other packet. */
export function readRequest(packet: Buffer): ReadRequest | undefined {
  if (packet.length < 4 || packet.readUInt16BE() !== opcode.read) return undefined
  const [file, mode, ...rest] = packet.toString('latin1', 2).split('\0').slice(0, -1)
  if (file === undefined || mode?.toLowerCase() !== 'octet') return undefined
  const options = new Map<string, number>()
  for (let at = 0; at + 1 < rest.length; at += 2)
    if (/^\d{1,9}$/.test(rest[at + 1]!)) options.set(rest[at]!.toLowerCase(), Number(rest[at + 1]))
  // Some firmware takes the end marker of the DHCP options for a part of the name.
  return { file: file.replace(/^\//, '').replace(/\u00FF$/, ''), options }
}

/** Block numbers wrap around to 0. */
export function dataPacket(block: number, bytes: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([0, opcode.data, (block >> 8) & 0xff, block & 0xff]), bytes])
}

export function notFoundPacket(message: string): Buffer {
  return Buffer.from([0, opcode.error, 0, 1, ...Buffer.from(message), 0])
}

/** Sends a file over a socket that is connected to the client. Resolves to whether the client has confirmed all of it. */
export function sendFile(socket: Socket, { options }: ReadRequest, file: Buffer): Promise<boolean> {
  const agreed = new Map<string, number>()
  const agree = (name: string, least: number, most: number, usual: number): number => {
    const wanted = options.get(name) ?? 0
    if (wanted >= least) agreed.set(name, Math.min(wanted, most))
    return agreed.get(name) ?? usual
  }
  const blockBytes = agree('blksize', 8, blockBytesMax, 512)
  const windowBlocks = agree('windowsize', 1, windowBlocksMax, 1)
  if (options.has('tsize')) agreed.set('tsize', file.length)
  const last = Math.floor(file.length / blockBytes) + 1
  // The acknowledgement of the options counts as block 0.
  let confirmed = agreed.size > 0 ? -1 : 0
  let resent = 0
  const windowEnd = (): number => (confirmed < 0 ? 0 : Math.min(confirmed + windowBlocks, last))
  const packetOf = (block: number): Buffer =>
    block === 0
      ? Buffer.from([0, opcode.options, ...Buffer.from(`${[...agreed].flat().join('\0')}\0`)])
      : dataPacket(block, file.subarray((block - 1) * blockBytes, block * blockBytes))
  return new Promise((resolve) => {
    const timer = setTimeout(() => (++resent > resend.timesMax ? end() : send()), resend.afterMs)
    const send = (): void => {
      for (let block = confirmed + 1; block <= windowEnd(); block++) socket.send(packetOf(block))
      timer.refresh()
    }
    const end = (): void => {
      clearTimeout(timer)
      socket.off('message', onPacket)
      resolve(confirmed === last)
    }
    const onPacket = (packet: Buffer): void => {
      const code = packet.length >= 4 ? packet.readUInt16BE() : 0
      if (code === opcode.error) return end()
      if (code !== opcode.acknowledgement) return
      const advance = (packet.readUInt16BE(2) - confirmed) & 0xff_ff
      // Answering a duplicate would double every packet from then on.
      if (advance === 0 || confirmed + advance > windowEnd()) return
      confirmed += advance
      resent = 0
      return confirmed === last ? end() : send()
    }
    socket.on('message', onPacket).on('error', end).on('close', end)
    send()
  })
}
