// Proves that the overlay's port carries IPv4 and IPv6 whatever `net.ipv6.bindv6only` says, and that batches of datagrams
// arrive as they were made, also where the path is too narrow for the kernel to cut them. In a network of its own.
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { canNetns } from '../../support/netns.ts'

const module = fileURLToPath(new URL('../../../src/adapters/tun/udp-socket.ts', import.meta.url))

/** Sends datagrams of these sizes to these hosts in one batch each; prints what arrives, host by host. */
const script = (sizes: readonly number[], hosts: readonly string[]): string => `
import { UdpSocket } from ${JSON.stringify(module)}
const [sizes, hosts] = ${JSON.stringify([sizes, hosts])}
const heard = Object.fromEntries(hosts.map((host) => [host, []]))
const onDrained = () => undefined
const onDatagrams = ({ bytes }, size, step, { host }) => {
  for (let at = 0; at < size; at += step) {
    const datagram = bytes.subarray(at, Math.min(at + step, size))
    heard[host].push(datagram.every((byte) => byte === datagram.length % 251) ? datagram.length : -1)
  }
}
const here = await UdpSocket.bind(0, { onDatagrams, onDrained })
const there = await UdpSocket.bind(0, { onDatagrams: () => undefined, onDrained })
for (const host of hosts) {
  const to = { host, port: here.port }
  for (const size of sizes) {
    const at = there.room(size)
    there.outbox.bytes.fill(size % 251, at, at + size)
    there.send(size, to)
  }
  if (there.flush() !== 0) throw new Error('refused')
}
while (Object.values(heard).some(({ length }) => length < sizes.length))
  await new Promise((resolve) => setTimeout(resolve, 10))
console.log(JSON.stringify({ ...heard, isPlain: there.isPlain }))
here.close()
there.close()`

function run(setUp: string, sizes: readonly number[], hosts: readonly string[]): unknown {
  const shell = `ip link set lo up && ${setUp} && exec "$@"`
  const node = [process.execPath, '--input-type=module', '-e', script(sizes, hosts)]
  const output = execFileSync('unshare', ['--net', 'sh', '-c', shell, 'sh', ...node], { encoding: 'utf8' })
  return JSON.parse(output)
}

describe.skipIf(!canNetns)('the port of the overlay (skipped without root and ip)', () => {
  it.each([0, 1])('carries both families with bindv6only=%i', (only) => {
    const setUp = `echo ${only} >/proc/sys/net/ipv6/bindv6only`
    expect(run(setUp, [5], ['127.0.0.1', '::1'])).toEqual({ '127.0.0.1': [5], '::1': [5], isPlain: false })
  })

  it.each([65_536, 1_300])('carries batches of any sizes, in their order, over an MTU of %i', (mtu) => {
    const sizes = [
      ...Array.from({ length: 100 }, () => 1_452),
      60,
      60,
      1_452,
      9,
      1,
      1_452,
      1_452,
      700,
      700,
      701,
      1_452,
      1_452,
    ]
    const heard = run(`ip link set lo mtu ${mtu}`, sizes, ['127.0.0.1', '::1'])
    expect(heard).toEqual({ '127.0.0.1': sizes, '::1': sizes, isPlain: mtu === 1_300 })
  })
})
