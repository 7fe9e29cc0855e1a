// Proves the site's names and address with a real Avahi and keepalived, in network namespaces. Needs root.
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, it, type TestContext } from 'vitest'
import { mustRun } from '../../../src/lab/run.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { startAvahi } from '../../support/avahi.ts'
import { canNetns, createNetLab, type NetHost } from '../../support/netns.ts'
import { timeFactor } from '../../support/time-factor.ts'

const program = fileURLToPath(new URL('node.ts', import.meta.url))
const enter = ({ name }: NetHost): readonly string[] => ['ip', 'netns', 'exec', name]
const patience = { timeout: 40_000 * timeFactor, interval: 200 }

async function lanOf(name: string, { onTestFinished }: TestContext) {
  const scratch = scratchDirectory(join(tmpdir(), 'muster-lan-'))
  const lab = await createNetLab(
    name,
    [1, 2, 3].map((n) => ({ ipv4: `10.9.0.${n}/24`, ipv6: `fd09::${n}/64`, defaultRoute: n === 3 })),
  )
  onTestFinished(async () => {
    await lab.close()
    scratch[Symbol.dispose]()
  })
  const start = (index: number, address = '') =>
    lab.host(index).node(program, `n${index}`, address, join(scratch.path, `${index}`))
  return { first: lab.host(0), second: lab.host(1), client: lab.host(2), start }
}

describe.skipIf(!canNetns).concurrent('on a LAN (needs root)', { timeout: 120_000 * timeFactor }, () => {
  it('Avahi resolves the name to the current address, beside Docker and another Avahi (avahi 117, 193)', async (context) => {
    const { expect } = context
    const { first, client, start } = await lanOf('mdns', context)
    first.ip('link', 'add', 'docker0', 'up', 'type', 'bridge')
    first.ip('address', 'add', '172.17.0.1/16', 'dev', 'docker0')
    using beside = await startAvahi(enter(first), 'node')
    using avahi = await startAvahi(enter(client))
    const node = start(0)
    await expect.poll(() => avahi.resolve('SHOP.local'), patience).toBe('10.9.0.1')
    expect(await avahi.resolve('node.local')).toBe('10.9.0.1')
    first.ip('link', 'set', 'eth0', 'down')
    first.ip('-4', 'address', 'flush', 'dev', 'eth0')
    first.ip('address', 'add', '10.9.0.11/24', 'dev', 'eth0')
    first.ip('link', 'set', 'eth0', 'up')
    await expect.poll(() => avahi.resolve('shop.local'), patience).toBe('10.9.0.11')
    expect(JSON.stringify(node.lines)).not.toMatch(/"isTaken":true|172\.17/)
    expect(beside.log()).not.toContain('shop')

    // As Android asks, after some garbage.
    for (const [kind, group] of [
      ['udp4', '224.0.0.251'],
      ['udp6', 'ff02::fb%eth0'],
    ]) {
      const script = `const dns = require('dns-packet'), socket = dgram.createSocket('${kind}'), replies = []
      const ask = (type) => dns.encode({ id: 7, questions: [{ name: 'shop.local', type }] })
      const send = () => [Buffer.alloc(40, 0xc0), ask('A').subarray(0, 15), ask('A'), ask('AAAA')].forEach((bytes) => socket.send(bytes, 5353, '${group}'))
      send(); setInterval(send, 2000); setTimeout(process.exit, ${patience.timeout / 2}, 1)
      socket.on('message', (bytes) => replies.push(dns.decode(bytes)) === 2 && process.stdout.write(JSON.stringify(replies), () => process.exit()))`
      expect(JSON.parse(await mustRun([...enter(client), process.execPath, '-e', script]))).toMatchObject([
        { id: 7, answers: [{ data: '10.9.0.11', flush: false }] },
        { id: 7, answers: [], additionals: [{ type: 'NSEC', data: { rrtypes: ['A', 'TXT'] } }] },
      ])
    }
  })

  it('packets that are slow to decode do not stall discovery', async (context) => {
    const { expect } = context
    const { client } = await lanOf('flood', context)
    const flood = fileURLToPath(new URL('flood.ts', import.meta.url))
    const decoded = JSON.parse(await mustRun([...enter(client), process.execPath, flood]))
    expect([decoded[65_000], decoded[300]]).toEqual([undefined, 1])
    expect(decoded[9_000]).toBeLessThan(250)
  })

  it('a name belongs to whoever had it first', async (context) => {
    const { expect } = context
    const { second, client, start } = await lanOf('taken', context)
    using printer = await startAvahi(enter(client), 'printer')
    const node = start(0)
    node.tell({ names: ['printer.local', 'shop.local'] })
    const names = [
      { name: 'printer.local', address: '10.9.0.3', isTaken: true },
      { name: 'shop.local', address: '10.9.0.1', isTaken: false },
    ]
    await expect.poll(() => node.lines.at(-1), patience).toEqual({ names })
    using late = await startAvahi(enter(second), 'shop')
    expect(late.log()).toContain('Host name is shop-2.local')
    expect(printer.log()).not.toContain('conflict')
    expect(node.lines.at(-1)).toEqual({ names })
  })

  it('the address moves when a cable is pulled, and to a better node without its agent', async (context) => {
    const { expect } = context
    const { first, second, start } = await lanOf('vip', context)
    const holders = () => [first, second].map((host) => host.ip('address').includes('10.9.0.50/'))
    const nodes = [start(0, '10.9.0.50')]
    await expect.poll(holders, patience).toEqual([true, false])
    nodes.push(start(1, '10.9.0.50'))
    await expect
      .poll(() => nodes[1]!.lines.at(-1), patience)
      .toMatchObject({ device: 'eth0', names: [{ address: '10.9.0.50' }] })
    await nodes[0]!.kill()
    first.ip('link', 'set', 'eth0', 'down')
    await expect.poll(holders, patience).toEqual([false, true])
    nodes[1]!.tell({ priority: 0 })
    first.ip('link', 'set', 'eth0', 'up')
    await expect.poll(holders, patience).toEqual([true, false])
  })

  it('no node takes the own address of another (kube-vip 1288)', async (context) => {
    const { expect } = context
    const { start } = await lanOf('own', context)
    const nodes = [0, 1].map((index) => start(index, '10.9.0.2'))
    await expect
      .poll(() => nodes.map(({ lines }) => lines.at(-1)), patience)
      .toMatchObject([
        { isHere: false, blocker: { reason: 'AddressInUse' } },
        { blocker: { reason: 'AddressTaken' } },
      ])
  })
})
