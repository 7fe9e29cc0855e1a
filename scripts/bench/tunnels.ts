import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { OverlayIntent } from '../../src/core/overlay/intent.ts'
import type { NetHost, NetProcess } from '../../test/support/netns.ts'

// What joins the two hosts of the benchmark: muster's overlay, or a program that it is compared with.

/** The two hosts, which reach each other at 192.0.2.1 and 192.0.2.2. */
export type Pair = readonly [NetHost, NetHost]

/** A tunnel that is up. */
export interface Tunnel {
  /** The device on both hosts, whose addresses are 10.145.0.1 and 10.145.0.2; of plain veth, `eth0`. */
  readonly devices: readonly [string, string]
  /** Address of the second host. */
  readonly address: string
  /** Whose processor time and memory count. */
  readonly processes: readonly NetProcess[]
  stop(): Promise<void>
}

/** One way to join the hosts. */
export interface Contestant {
  readonly name: string
  start(pair: Pair): Promise<Tunnel>
}

const address = (index: number): string => `10.145.0.${index + 1}`
const underlay = (index: number): string => `192.0.2.${index + 1}`
const overlayHost = fileURLToPath(new URL('../../test/adapters/tun/overlay-host.ts', import.meta.url))

export const plain: Contestant = {
  name: 'plain veth',
  start: async () => ({
    devices: ['eth0', 'eth0'],
    address: underlay(1),
    processes: [],
    stop: async () => undefined,
  }),
}

export const muster: Contestant = {
  name: 'muster',
  async start(pair) {
    const processes = pair.map((host, index) => host.node(overlayHost, `node-${index}`, '7947'))
    const keys = await Promise.all(
      processes.map((one) => one.until('the key', (line) => field(line, 'started', 'publicKey'))),
    )
    const nodes = keys.map((key, index) => ({
      id: `node-${index}`,
      address4: address(index),
      address6: `fd45::${index + 1}`,
      key,
      endpoints: [{ host: underlay(index), port: 7_947 }],
    }))
    for (const [index, one] of processes.entries()) {
      const { address4, address6 } = nodes[index]!
      const intent: OverlayIntent = {
        ...{ device: 'muster0', address4, prefix4: 16, address6, prefix6: 64, mtu: 1_420, mtuMin: 1_280 },
        serviceNetworks: [],
        peers: nodes.filter((_, other) => other !== index),
      }
      one.tell({ do: 'apply', intent })
      await one.until('the device', (line) => field(line, 'applied'))
    }
    return { devices: ['muster0', 'muster0'], address: address(1), processes, stop: () => end(processes) }
  },
}

/** @param program path of a build of wireguard-go */
export function wireguard(program: string): Contestant {
  const [, version = ''] = /wireguard-go (\S+)/.exec(run(program, '--version')) ?? []
  return {
    name: `wireguard-go ${version}`,
    async start(pair) {
      const directory = mkdtempSync(join(tmpdir(), 'muster-bench-'))
      const keys = pair.map((_, index) => {
        const secret = run('wg', 'genkey')
        writeFileSync(join(directory, `${index}`), secret)
        return execFileSync('wg', ['pubkey'], { input: secret, encoding: 'utf8' }).trim()
      })
      // Its control sockets are in one directory, whatever the network namespace.
      const devices = [`wg-${process.pid}a`, `wg-${process.pid}b`] as const
      const processes = pair.map((host, index) => host.spawn(program, ['-f', devices[index]!]))
      for (const [index, host] of pair.entries()) {
        const device = devices[index]!
        const other = 1 - index
        await until(() => inside(host, 'wg', 'show', device))
        const key = ['listen-port', '7947', 'private-key', join(directory, `${index}`), 'peer', keys[other]!]
        inside(
          host,
          'wg',
          'set',
          device,
          ...key,
          'allowed-ips',
          address(other),
          'endpoint',
          `${underlay(other)}:7947`,
        )
        host.ip('addr', 'add', `${address(index)}/16`, 'dev', device)
        host.ip('link', 'set', device, 'up')
      }
      rmSync(directory, { recursive: true })
      return { devices, address: address(1), processes, stop: () => end(processes) }
    },
  }
}

export const nebula: Contestant = {
  name: 'nebula',
  async start(pair) {
    const directory = mkdtempSync(join(tmpdir(), 'muster-bench-'))
    const at = (name: string): string => join(directory, name)
    run('nebula-cert', 'ca', '-name', 'bench', '-out-crt', at('ca.crt'), '-out-key', at('ca.key'))
    const processes = pair.map((host, index) => {
      const files = ['-out-crt', at(`${index}.crt`), '-out-key', at(`${index}.key`)]
      const authority = ['-ca-crt', at('ca.crt'), '-ca-key', at('ca.key')]
      run('nebula-cert', 'sign', ...authority, '-name', `${index}`, '-ip', `${address(index)}/16`, ...files)
      const any = [{ port: 'any', proto: 'any', host: 'any' }]
      const config = {
        pki: { ca: at('ca.crt'), cert: at(`${index}.crt`), key: at(`${index}.key`) },
        static_host_map: { [address(1 - index)]: [`${underlay(1 - index)}:7947`] },
        lighthouse: { am_lighthouse: false, hosts: [] },
        listen: { host: '0.0.0.0', port: 7_947 },
        tun: { dev: 'nebula0' },
        firewall: { outbound: any, inbound: any },
      }
      // JSON is YAML.
      writeFileSync(at(`${index}.yml`), JSON.stringify(config))
      return host.spawn('nebula', ['-config', at(`${index}.yml`)])
    })
    for (const host of pair)
      await until(() => host.ip('addr', 'show', 'dev', 'nebula0', 'up').includes('10.145'))
    rmSync(directory, { recursive: true })
    return { devices: ['nebula0', 'nebula0'], address: address(1), processes, stop: () => end(processes) }
  },
}

/** Runs a program on a host; its output. Throws where it fails. */
export function inside(host: NetHost, ...command: readonly string[]): string {
  return run('ip', 'netns', 'exec', host.name, ...command)
}

/** Repeats something that fails at first. */
export async function until(look: () => unknown): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    try {
      if (look() !== false) return
    } catch (error) {
      if (attempt >= 100) throw error
    }
    if (attempt >= 100) throw new Error(`never: ${look.toString()}`)
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
}

async function end(processes: readonly NetProcess[]): Promise<void> {
  await Promise.all(processes.map((one) => one.kill()))
}

/** Runs a program; its output. Throws where it fails. */
export function run(command: string, ...words: readonly string[]): string {
  return execFileSync(command, words, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
}

/** What a JSON line of the overlay's process has at this place. */
function field(line: unknown, ...path: readonly string[]): string | undefined {
  let value = line
  for (const name of path) value = (value as Record<string, unknown> | undefined)?.[name]
  return value === undefined ? undefined : String(value)
}
