// A node of a test whose data plane is a process of its own (overlay-host.ts) in a network namespace.
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { DropCounts } from '../../../src/adapters/tun/forwarder.ts'
import type { OverlayIntent, OverlayPeer, OverlayState } from '../../../src/core/overlay/intent.ts'
import { bundled } from '../../support/bundled.ts'
import type { NetHost, NetProcess } from '../../support/netns.ts'
import type { HostCommand } from './overlay-host.ts'

export const hostFile = bundled(fileURLToPath(new URL('overlay-host.ts', import.meta.url)))

export interface Report {
  readonly state: OverlayState
  readonly drops: DropCounts
  readonly rss: number
}

/** A node of the test: its process may be started again on the same host. */
export class OverlayNode {
  readonly id: string
  readonly index: number
  readonly host: NetHost
  port = 0
  key = ''
  #process: NetProcess | undefined

  constructor(host: NetHost, index: number) {
    this.host = host
    this.index = index
    this.id = `node-${index}`
  }

  /**
   * @param root of the machine, if a forwarder is to carry the packets
   * @param without what its kernel lacks
   */
  async start(port = 0, root = '', without: 'offload' | '' = '', program = hostFile): Promise<void> {
    this.#process = this.host.node(program, this.id, String(port), root, without)
    const started = await this.#process.until('start', (line) => field(line, 'started'))
    ;({ port: this.port, publicKey: this.key } = started as { port: number; publicKey: string })
  }

  get process(): NetProcess {
    return this.#process!
  }

  async ask<T>(command: HostCommand, answer: string): Promise<T> {
    const from = this.process.lines.length
    this.process.tell(command)
    const find = (line: unknown): unknown => {
      const failed = field(line, 'failed')
      if (failed !== undefined && answer !== 'failed') throw new Error(JSON.stringify(failed))
      return field(line, answer)
    }
    return (await this.process.until(`${command.do} at ${this.id}`, find, 15_000, from)) as T
  }

  async apply(others: readonly OverlayNode[], change: Partial<OverlayIntent> = {}): Promise<void> {
    await this.ask({ do: 'apply', intent: { ...this.intent(others), ...change } }, 'applied')
  }

  async report(): Promise<Report> {
    const from = this.process.lines.length
    await this.ask({ do: 'state' }, 'state')
    return (await this.process.until('state', (line) => field(line, 'state') && line, 15_000, from)) as Report
  }

  intent(others: readonly OverlayNode[]): OverlayIntent {
    return {
      device: 'muster0',
      address4: this.address4,
      prefix4: 16,
      address6: this.address6,
      prefix6: 64,
      mtu: 1_420,
      mtuMin: 1_280,
      serviceNetworks: ['10.43.0.0/16', 'fd43::/112'],
      peers: others.map((other) => other.asPeer()),
    }
  }

  asPeer(): OverlayPeer {
    return {
      id: this.id,
      address4: this.address4,
      address6: this.address6,
      key: this.key,
      endpoints: [{ host: this.outer, port: this.port }],
    }
  }

  get address4(): string {
    return `10.144.0.${this.index}`
  }
  get address6(): string {
    return `fd77:1:2:3::${this.index}`
  }
  get outer(): string {
    return `192.0.2.${this.index}`
  }

  /** Runs a program inside; its stdout. Throws where it fails. */
  run(...argv: readonly string[]): string {
    return execFileSync('ip', ['netns', 'exec', this.host.name, ...argv], { encoding: 'utf8', stdio: 'pipe' })
  }

  ping(address: string, ...options: readonly string[]): boolean {
    try {
      this.run('ping', '-n', '-c', '1', '-W', '2', ...options, address)
      return true
    } catch {
      return false
    }
  }
}

/** A member of a JSON line. */
export function field(line: unknown, name: string): unknown {
  return typeof line === 'object' && line !== null ? (line as Record<string, unknown>)[name] : undefined
}

/** Repeats a look until it is satisfied: the event that it waits for is another process's. */
export async function eventually(what: string, look: () => boolean | Promise<boolean>): Promise<void> {
  for (let attempt = 0; attempt < 60; attempt++) {
    if (await look()) return
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  throw new Error(`never: ${what}`)
}
