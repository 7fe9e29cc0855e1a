// Runs discovery's mDNS, sends it packets that are slow to decode, and prints how many of each size it has decoded.
import { createSocket } from 'node:dgram'
import { setTimeout as sleep } from 'node:timers/promises'
import dns from 'dns-packet'
import { Mdns } from '../../../src/adapters/libp2p/mdns.ts'

/** Each question points to the one before, and the first has the most labels that a name can have. */
function queryOf(size: number): Buffer {
  const first = dns.encode({ questions: [{ name: 'a.'.repeat(126), type: 'A' }] })
  const bytes = Buffer.concat([first], size)
  for (let [at, before, count] = [first.length, 12, 2]; at + 6 <= size; at += 6) {
    bytes.writeUInt16BE(0xc0_00 + before, at)
    bytes.writeUInt16BE(count++, 4)
    if (at < 0x40_00) before = at
  }
  return bytes
}

const decoded: Record<number, number> = {}
const { decode } = dns
dns.decode = Object.assign((bytes: Buffer) => {
  decoded[bytes.length] = (decoded[bytes.length] ?? 0) + 1
  return decode(bytes)
}, decode)
const logger = new Proxy({}, { get: () => () => undefined }) as never
const mdns = new Mdns({ tag: () => 'site', addresses: () => [], onFound: () => undefined, logger })
await mdns.setIntervals({ queryMs: 600_000, answerMs: 1_000 })
const socket = createSocket('udp4')
for (const [size, count] of [
  [65_000, 1],
  [9_000, 300],
  [300, 1],
] as const) {
  await sleep(2_100)
  for (let sent = 0; sent < count; sent++) {
    socket.send(queryOf(size), 5_353, '127.0.0.1')
    await sleep(1)
  }
}
await sleep(500)
console.log(JSON.stringify(decoded))
socket.close()
await mdns.stop()
