import type { Entry } from '../../src/agent/features/events/entry.ts'
import { Recorder } from '../../src/agent/features/events/recorder.ts'
import { startEvents } from '../../src/agent/features/events/start-events.ts'
import { SiteObserver } from '../../src/agent/features/site/observer.ts'
import type { StatusSurroundings } from '../../src/agent/status.ts'
import { nodeStatus } from '../../src/agent/status.ts'
import type { EventList, EventQuery, SiteResource } from '../../src/api/site-resources.ts'
import type { SiteExchange, SiteResponder } from '../../src/core/model/site-ports.ts'
import type { Statement } from '../../src/core/model/statement.ts'
import type { NodeView } from '../../src/core/node.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import type { NodeStatus } from '../../src/core/status/types.ts'
import { realTime } from '../../src/system/time.ts'
import type { VirtualOptions } from './virtual-cluster.ts'
import { networkId, VirtualCluster, virtualCrypto } from './virtual-cluster.ts'

export const operatorKey: string = 'f0'.repeat(32)

/** What the wall clocks of a virtual site show at its start, if they are right. */
export const startMs: number = Date.UTC(2027, 0, 1)

const quiet = { info: () => undefined, warn: () => undefined, error: () => undefined }

/** What watches one virtual host. The first three outlast a restart. */
export interface Watched {
  entries: readonly Entry[]
  clockOffsetMs: number
  /** Changes a response before it leaves this host. */
  tamper?: (response: Uint8Array) => Uint8Array
  surroundings?: Partial<StatusSurroundings>
  run?: {
    readonly boots: number
    readonly recorder: Recorder
    readonly observer: SiteObserver
    readonly status: () => NodeStatus
  }
  respond?: SiteResponder
}

/** A virtual cluster whose nodes record events, and answer each other's questions over its links. */
export class ObservedCluster {
  readonly cluster: VirtualCluster
  readonly #watched = new Map<number, Watched>()
  /** Every request that a node has sent, as `from>to`. */
  readonly requests: string[] = []

  constructor(options: VirtualOptions) {
    this.cluster = new VirtualCluster({ operatorKey, ...options })
  }

  /** A cluster that has bootstrapped and settled. */
  static active(options: VirtualOptions): ObservedCluster {
    const site = new ObservedCluster(options)
    site.run(30_000)
    if (!site.cluster.isActive()) throw new Error('no cluster has formed')
    return site
  }

  host(index: number): Watched {
    if (!this.#watched.has(index)) this.#watched.set(index, { entries: [], clockOffsetMs: 0 })
    return this.#watched.get(index)!
  }

  nameOf(index: number): string {
    const { id } = this.cluster.hosts[index]!
    return this.cluster.views()[0]!.chain.newest!.plan.body.assignments.find(({ nodeId }) => nodeId === id)!
      .name
  }

  view(index: number): NodeView {
    return { ...this.cluster.view(index), now: this.cluster.now }
  }

  run(ms: number): void {
    for (let passed = 0; passed < ms; passed += 1_000) {
      this.cluster.run(1_000, () => {
        for (const { index, node } of this.cluster.hosts)
          if (node) this.#runOf(index).recorder.observePlan(node.glance().chain)
        return false
      })
      for (const { index, node } of this.cluster.hosts)
        if (node) this.#runOf(index).recorder.observe(this.status(index))
    }
  }

  status(index: number): NodeStatus {
    return this.#runOf(index).status()
  }

  observer(index: number): SiteObserver {
    return this.#runOf(index).observer
  }

  async site(index: number): Promise<SiteResource> {
    await this.observer(index).refresh('site')
    return this.observer(index).site()
  }

  async events(index: number, query: EventQuery = {}): Promise<EventList> {
    await this.observer(index).refresh('events')
    return this.observer(index).events(query)
  }

  /** Signs a request with the operator key, and hands it to a host. */
  sign(index: number, content: object): void {
    const { epoch, clusterId } = this.cluster.view(index).chain.newest!.plan.header
    const statement = {
      networkId,
      ...('subject' in content && 'serial' in content ? {} : { epoch, clusterId }),
      ...content,
    } as Statement
    const signature = virtualCrypto(operatorKey).sign('muster/order/1', statement)
    const request = { kind: 'order', signed: { statement, signer: operatorKey, signature } } as const
    this.cluster.tell(index, { kind: 'request', requestId: 1, request })
  }

  #runOf(index: number): NonNullable<Watched['run']> {
    const watched = this.host(index)
    const { boots, id } = this.cluster.hosts[index]!
    if (watched.run?.boots === boots) return watched.run
    const view = (): NodeView => this.view(index)
    const timeMs = (): number => startMs + this.cluster.now + watched.clockOffsetMs
    const log = new ConditionLog()
    const around = { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }
    const status = (): NodeStatus => nodeStatus(view(), { ...around, ...watched.surroundings }, log)
    const journal = {
      get entries(): readonly Entry[] {
        return watched.entries
      },
      add: (entry: Omit<Entry, 'sequence'>): void => {
        watched.entries = [
          ...watched.entries,
          { ...entry, sequence: (watched.entries.at(-1)?.sequence ?? 0) + 1 },
        ]
      },
    }
    const scrub = (text: string): string => text
    const recorder = new Recorder({ journal, view, timeMs, scrub, logger: quiet })
    const facts = { version: '0.3.0', image: '', machineBoot: String(boots) }
    for (const draft of startEvents(watched.entries, facts, boots === 1)) recorder.record(draft)
    const observer = new SiteObserver({
      port: this.#portOf(index),
      crypto: virtualCrypto(id),
      view,
      status,
      usage: () => null,
      entries: () => watched.entries,
      support: async () => ({ status: '', peers: '', config: '', log: `log of ${index}`, k3sLog: '' }),
      scrub,
      time: { ...realTime, wallMs: timeMs },
    })
    return (watched.run = { boots, recorder, observer, status })
  }

  #portOf(index: number): SiteExchange {
    const from = this.cluster.hosts[index]!
    return {
      serve: (respond) => void (this.host(index).respond = respond),
      request: async (peer, request) => {
        const to = this.cluster.hosts.find(({ id }) => id === peer)!
        this.requests.push(`${index}>${to.index}`)
        if (to.node === undefined || !from.up.has(peer)) return 'silent'
        const { respond, tamper = (same) => same } = this.host(to.index)
        const response = await respond?.(request, from.id).catch(() => undefined)
        return response === undefined ? 'silent' : tamper(response)
      },
    }
  }
}
