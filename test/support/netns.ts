// Small networks for tests. Hosts are network namespaces, joined by a bridge in a namespace of its own, so that a test
// never reaches the machine's real network. Needs root and `ip`; see `canNetns`.
import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { reapNamespaces } from './reaper.ts'
import { timeFactor } from './time-factor.ts'
import { orElse } from '../../src/core/model/or-else.ts'
import { signal } from '../../src/system/processes.ts'

/** Whether tests can create network namespaces here. If not, a test must be skipped visibly. */
export const canNetns: boolean = probe()

/** How a host is connected to the switch. Every host has one device, `eth0`, which is up. */
export interface HostPlan {
  /** `address/prefix`; undefined: none. */
  readonly ipv4?: string
  /** `address/prefix` of a global address in addition to the link-local one. */
  readonly ipv6?: string
  /** If false, the host has no IPv6 at all. Default true: it has a link-local address. */
  readonly linkLocal?: boolean
  /** Adds `default dev eth0`, which multicast without an interface needs. */
  readonly defaultRoute?: boolean
}

/** A namespace with `eth0` and `lo`. */
export class NetHost {
  readonly name: string
  readonly #children = new Set<NetProcess>()
  constructor(name: string) {
    this.name = name
  }

  /** Runs `ip` inside, for example `host.ip('addr', 'add', '10.0.0.1/24', 'dev', 'eth0')`. */
  ip(...args: readonly string[]): string {
    return ip('-n', this.name, ...args)
  }

  /** Gives programs that are started inside from now on their own `/etc/hosts`. */
  setNames(hosts: string): void {
    mkdirSync(this.#files, { recursive: true })
    writeFileSync(`${this.#files}/hosts`, hosts)
  }

  /** Starts a program inside. It is killed when the network is closed. */
  spawn(command: string, args: readonly string[]): NetProcess {
    const child = spawn('ip', ['netns', 'exec', this.name, command, ...args], { stdio: 'pipe' })
    const started = new NetProcess(child)
    this.#children.add(started)
    return started
  }

  /** Starts `node <file> <args>` inside. */
  node(file: string, ...args: readonly string[]): NetProcess {
    return this.spawn(process.execPath, [file, ...args])
  }

  async close(): Promise<void> {
    await Promise.all([...this.#children].map((child) => child.kill()))
    // An agent's forwarder outlives it.
    for (const pid of orElse(() => ip('netns', 'pids', this.name), '').match(/\d+/g) ?? [])
      signal(Number(pid), 'SIGKILL')
    tolerant('netns', 'del', this.name)
    rmSync(this.#files, { recursive: true, force: true })
  }

  /** `ip netns exec` mounts the files in this directory over those in `/etc` (ip-netns(8)). */
  get #files(): string {
    return `/etc/netns/${this.name}`
  }
}

/** A child process that writes one JSON value per line to stdout. The error of a failed wait contains its stderr. */
export class NetProcess {
  readonly child: ChildProcessWithoutNullStreams
  readonly lines: unknown[] = []
  stderr = ''
  readonly #wakers = new Set<() => void>()
  #ended = false

  constructor(child: ChildProcessWithoutNullStreams) {
    this.child = child
    child.stderr.on('data', (chunk: Buffer) => {
      this.stderr = (this.stderr + chunk.toString()).slice(-8_000)
    })
    child.stdin.on('error', () => undefined)
    createInterface({ input: child.stdout }).on('line', (line) => {
      this.lines.push(parse(line))
      this.#wake()
    })
    // 'close' and not 'exit', because output may still arrive after the exit.
    child.once('close', () => {
      this.#ended = true
      this.#wake()
    })
  }

  /** Writes one JSON line to the child. */
  tell(command: object): void {
    this.child.stdin.write(`${JSON.stringify(command)}\n`)
  }

  /** Resolves with the first match from line `from` on. Rejects with the newest lines if there is none in time. */
  async until<T>(
    what: string,
    match: (line: unknown) => T | undefined | false,
    timeoutMs = 15_000,
    from = 0,
  ): Promise<T> {
    const deadline = Date.now() + timeoutMs * timeFactor
    let next = from
    for (;;) {
      for (; next < this.lines.length; next++) {
        const found = match(this.lines[next])
        if (found !== undefined && found !== false) return found
      }
      const leftMs = deadline - Date.now()
      if (leftMs <= 0 || this.#ended) {
        const seen = this.lines.slice(-20).map((line) => JSON.stringify(line).slice(0, 300))
        throw new Error(
          `${this.#ended ? 'the child ended' : 'gave up'} waiting for ${what}; it said:\n${seen.join('\n')}\n${this.stderr}`,
        )
      }
      await this.#changed(leftMs)
    }
  }

  async kill(): Promise<void> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return
    const gone = once(this.child, 'exit')
    this.child.kill('SIGKILL')
    await gone
  }

  #changed(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(done, timeoutMs)
      const wakers = this.#wakers
      function done(): void {
        clearTimeout(timer)
        wakers.delete(done)
        resolve()
      }
      wakers.add(done)
    })
  }

  #wake(): void {
    for (const wake of this.#wakers) wake()
  }
}

/** One switch and its hosts. */
export class NetLab {
  readonly hosts: readonly NetHost[]
  readonly #switch: string
  readonly #endWatch: () => void
  constructor(switchName: string, hosts: readonly NetHost[], endWatch: () => void) {
    this.#switch = switchName
    this.hosts = hosts
    this.#endWatch = endWatch
  }

  host(index: number): NetHost {
    const host = this.hosts[index]
    if (host === undefined) throw new Error(`this network has no host ${index}`)
    return host
  }

  /** Disconnects or reconnects a host without a change of its own link: a partition, not an unplugged cable. */
  setReachable(index: number, reachable: boolean): void {
    ip('-n', this.#switch, 'link', 'set', `port${index}`, ...(reachable ? ['master', 'br0'] : ['nomaster']))
  }

  /** Separates a host from all others that are set apart. The rest can still reach it. */
  setApart(index: number, apart: boolean): void {
    const isolated = apart ? 'on' : 'off'
    ip('-n', this.#switch, 'link', 'set', `port${index}`, 'type', 'bridge_slave', 'isolated', isolated)
  }

  /** Unplugs the cable or plugs it in: the host sees the change of its carrier. */
  setLink(index: number, up: boolean): void {
    ip('-n', this.#switch, 'link', 'set', `port${index}`, up ? 'up' : 'down')
  }

  async close(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.close()))
    tolerant('netns', 'del', this.#switch)
    this.#endWatch()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }
}

let made = 0

/** Creates a switch with these hosts. `name`: a short name for the test. Close it in `finally` or use `await using`. */
export async function createNetLab(name: string, plans: readonly HostPlan[]): Promise<NetLab> {
  const prefix = `${name}-${process.pid}-${++made}`
  const switchName = `${prefix}-sw`
  const hosts = plans.map((_, index) => new NetHost(`${prefix}-h${index}`))
  const lab = new NetLab(switchName, hosts, reapNamespaces(prefix))
  try {
    ip('netns', 'add', switchName)
    // mcast_snooping off: without a querier, a switch would drop multicast groups after some minutes.
    ip('-n', switchName, 'link', 'add', 'br0', 'type', 'bridge', 'mcast_snooping', '0', 'forward_delay', '0')
    ip('-n', switchName, 'link', 'set', 'br0', 'up')
    for (const [index, plan] of plans.entries()) attach(lab.host(index), switchName, index, plan)
    return lab
  } catch (error) {
    await lab.close()
    throw error
  }
}

function attach(host: NetHost, switchName: string, index: number, plan: HostPlan): void {
  const port = `port${index}`
  ip('netns', 'add', host.name)
  if (plan.linkLocal === false) inside(host.name, 'sysctl', '-qw', 'net.ipv6.conf.all.disable_ipv6=1')
  ip('-n', switchName, 'link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', host.name)
  ip('-n', switchName, 'link', 'set', port, 'master', 'br0', 'up')
  host.ip('link', 'set', 'lo', 'up')
  host.ip('link', 'set', 'eth0', 'up')
  if (plan.ipv4 !== undefined) host.ip('addr', 'add', plan.ipv4, 'dev', 'eth0')
  if (plan.ipv6 !== undefined) host.ip('addr', 'add', plan.ipv6, 'dev', 'eth0', 'nodad')
  if (plan.defaultRoute === true) host.ip('route', 'add', 'default', 'dev', 'eth0')
}

function parse(line: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    return line
  }
}

function ip(...args: readonly string[]): string {
  return execFileSync('ip', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
}

function inside(namespace: string, command: string, ...args: readonly string[]): void {
  execFileSync('ip', ['netns', 'exec', namespace, command, ...args], { stdio: 'pipe' })
}

function tolerant(...args: readonly string[]): void {
  try {
    ip(...args)
  } catch {
    // During clean-up, a namespace may be missing: it was never created, or is gone already.
  }
}

function probe(): boolean {
  const name = `probe-${process.pid}`
  try {
    ip('netns', 'add', name)
    ip('-n', name, 'link', 'add', 'veth0', 'type', 'veth', 'peer', 'name', 'veth1')
    return true
  } catch {
    return false
  } finally {
    tolerant('netns', 'del', name)
  }
}
