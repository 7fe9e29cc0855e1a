import type { Instant, NodeId } from '../../../core/model/ids.ts'
import type { MemberRecord } from '../../../core/model/member.ts'
import { membersById } from '../../../core/model/member.ts'
import type { NodeView } from '../../../core/node.ts'
import type { Entry } from '../events/entry.ts'
import type { EventSource } from '../events/placement.ts'
import type { Exchange } from './exchange.ts'
import type { Heard } from './present-site.ts'
import { mayReport, roundMs, siteNodeIds } from './present-site.ts'
import type { ReportBody } from './wire.ts'
import { reportBodyCodec, sentEntriesMax } from './wire.ts'

const parallelMax = 8

/** A node whose record has changed is asked again after this long, instead of after a whole round. */
const soonestMs = 2_000

/** The events of all nodes together, in memory. */
const entriesMax = 10_000
const entriesPerNodeMin = 50

/** What is known of one other node. */
export interface Known extends Heard {
  readonly askedAt: Instant
  /** Its record at that time. */
  readonly record: MemberRecord | undefined
  readonly wasAskedForEvents: boolean
  readonly events?: Omit<EventSource, 'nodeId' | 'name'> | undefined
}

/** The reports and events of the other nodes. It sends only when `refresh` is called, and then only what is due. */
export class Survey {
  readonly #exchange: Pick<Exchange, 'ask'>
  readonly #view: () => NodeView
  readonly #known = new Map<NodeId, Known>()
  readonly #asking = new Map<NodeId, Promise<void>>()
  readonly #queue: (() => void)[] = []
  #running = 0
  #revision = 0

  constructor(exchange: Pick<Exchange, 'ask'>, view: () => NodeView) {
    this.#exchange = exchange
    this.#view = view
  }

  /** Changes whenever events arrive. */
  get revision(): number {
    return this.#revision
  }

  heard(id: NodeId): Known | undefined {
    return this.#known.get(id)
  }

  /** Asks every node that is due. Resolves when all have responded or timed out. */
  async refresh(withEvents: boolean): Promise<void> {
    const view = this.#view()
    const ids = new Set(siteNodeIds(view))
    const members = membersById(view.membership)
    for (const id of this.#known.keys()) if (!ids.has(id) && this.#known.delete(id)) this.#revision++
    const limit = Math.min(sentEntriesMax, Math.max(entriesPerNodeMin, Math.floor(entriesMax / ids.size)))
    const waits: Promise<void>[] = []
    for (const id of ids) {
      if (id === view.self || !mayReport(view, id)) continue
      const known = this.#known.get(id)
      const ageMs = view.now - (known?.askedAt ?? Number.NEGATIVE_INFINITY)
      const hasChanged = known?.record !== members.get(id)?.record
      const lacksEvents = withEvents && known?.wasAskedForEvents !== true
      const isDue =
        lacksEvents || ageMs >= (hasChanged ? Math.max(soonestMs, roundMs(ids.size) / 4) : roundMs(ids.size))
      if (isDue && !this.#asking.has(id))
        this.#asking.set(
          id,
          this.#limited(() => this.#ask(id, withEvents ? limit : 0)).finally(() => this.#asking.delete(id)),
        )
      const asking = this.#asking.get(id)
      if (asking !== undefined) waits.push(asking)
    }
    await Promise.all(waits)
  }

  /** Frees what was learned. */
  forget(): void {
    this.#known.clear()
    this.#revision++
  }

  async #limited(work: () => Promise<void>): Promise<void> {
    if (this.#running < parallelMax) this.#running++
    else await new Promise<void>((resolve) => void this.#queue.push(resolve))
    try {
      await work()
    } finally {
      const next = this.#queue.shift()
      if (next === undefined) this.#running--
      else next()
    }
  }

  async #ask(id: NodeId, limit: number): Promise<void> {
    const { now: askedAt, membership } = this.#view()
    const { run = '', sequence = 0 } = this.#known.get(id)?.events?.entries.at(-1) ?? {}
    const events = limit === 0 ? null : { limit, run, sequence }
    const body = await this.#exchange.ask({ to: id, kind: 'report', events }, reportBodyCodec)
    const known = this.#known.get(id)
    const asked = {
      ...known,
      askedAt,
      record: membersById(membership).get(id)?.record,
      wasAskedForEvents: limit > 0,
    }
    if (typeof body === 'string') return void this.#known.set(id, { ...asked, outcome: body })
    const at = this.#view().now
    this.#known.set(id, {
      ...asked,
      outcome: 'answered',
      last: { report: body.report, at },
      events: limit === 0 ? known?.events : this.#withEntries(known?.events, body, { askedAt, at }, limit),
    })
  }

  #withEntries(
    before: Known['events'],
    body: ReportBody,
    { askedAt, at }: { readonly askedAt: Instant; readonly at: Instant },
    limit: number,
  ): Known['events'] {
    const kept: readonly Entry[] = body.isContinued ? (before?.entries ?? []) : []
    const entries = [...kept, ...body.entries].slice(-limit)
    const origins = new Map(
      [...(before?.origins ?? [])].filter(([run]) => entries.some((entry) => entry.run === run)),
    )
    // The node has read its clock between request and response. The known origin stays while it fits that.
    const [earliest, latest] = [askedAt - body.now, at - body.now]
    origins.set(
      body.run,
      Math.min(latest, Math.max(earliest, origins.get(body.run) ?? (earliest + latest) / 2)),
    )
    if (body.entries.length > 0 || before === undefined) this.#revision++
    return { entries, origins, zeroMs: body.timeMs - body.now - origins.get(body.run)! }
  }
}
