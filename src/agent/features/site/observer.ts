import { apiVersion } from '../../../api/resources.ts'
import type {
  EventList,
  EventQuery,
  MachineUsage,
  NodeReport,
  PlanHistory,
  SiteResource,
  SupportFiles,
  SupportResource,
} from '../../../api/site-resources.ts'
import type { Codec } from '../../../core/model/codec.ts'
import type { Crypto } from '../../../core/model/crypto.ts'
import type { Instant, NodeId } from '../../../core/model/ids.ts'
import type { MachineProtection } from '../../../core/model/protection.ts'
import type { SiteExchange } from '../../../core/model/site-ports.ts'
import type { NodeStatus } from '../../../core/status/types.ts'
import { later, within } from '../../../system/time.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Entry } from '../events/entry.ts'
import { runOf } from '../events/recorder.ts'
import { Exchange, type NoAnswer } from './exchange.ts'
import { knowledgeOf, presentSite, siteNodeIds } from './present-site.ts'
import { nodeReport } from './report.ts'
import { SiteEvents } from './site-events.ts'
import { Survey } from './survey.ts'
import type { Question, ReportBody, Topic } from './wire.ts'
import { supportCodec } from './wire.ts'

/** A request waits this long for the other nodes. Those that have not responded by then show as pending. */
const patienceMs = 5_000

/** What was learned is freed this long after the last look. */
const forgetAfterMs = 300_000

/** However many nodes ask, a report and the support files are built once in this time. */
const reuseMs = { report: 500, support: 5_000 }

/** Of the events in one response. */
const entryBytesMax = 512 * 1_024

export interface SiteObserverInit extends Uses<'view' | 'time' | 'status'> {
  readonly port: SiteExchange
  readonly crypto: Pick<Crypto, 'sign' | 'verify'>
  readonly usage: () => MachineUsage | null
  readonly protection?: () => MachineProtection | undefined
  readonly applications?: (() => SiteResource['applications']) | undefined
  /** As `SiteNode.machine`; empty if unknown. */
  readonly describe?: ((id: NodeId) => string) | undefined
  /** This node's events. The same list as long as there is no new one. */
  readonly entries: () => readonly Entry[]
  readonly support: () => Promise<SupportFiles>
  /** Takes secrets out of a text. */
  readonly scrub: (text: string) => string
}

/** Shows the whole site from this node, and this node to the others. It sends nothing unless one of its methods is called. */
export class SiteObserver {
  readonly #init: SiteObserverInit
  readonly #exchange: Exchange
  readonly #survey: Survey
  readonly #events: SiteEvents
  #report: { readonly report: NodeReport; readonly at: Instant } | undefined
  #support: Promise<SupportFiles> | undefined
  #eventsWantedAt = Number.NEGATIVE_INFINITY
  readonly #topics = new Map<Topic, () => object | Promise<object>>()
  #cancelForgetting: (() => void) | undefined

  constructor(init: SiteObserverInit) {
    const { view, time } = init
    this.#init = init
    this.#exchange = new Exchange({ ...init, answer: (question) => this.#answer(question) })
    this.#survey = new Survey(this.#exchange, view)
    this.#events = new SiteEvents({
      view,
      timeMs: () => time.wallMs(),
      own: init.entries,
      survey: this.#survey,
    })
  }

  /** How often a stream should be updated. The work for each line grows with the site. */
  get intervalMs(): number {
    return Math.min(9_000, Math.max(500, 90 * this.#init.view().membership.members.length))
  }

  /** Asks the nodes that are due, and waits a few seconds at most. Never rejects. */
  async refresh(what: 'site' | 'events'): Promise<void> {
    const { now } = this.#init.view()
    if (what === 'events') this.#eventsWantedAt = now
    this.#cancelForgetting?.()
    this.#cancelForgetting = later(this.#init.time, forgetAfterMs, () => this.#forget())
    // A dashboard follows both, and one request serves both.
    const asking = this.#survey.refresh(now - this.#eventsWantedAt < forgetAfterMs).catch(() => undefined)
    await within(this.#init.time, patienceMs, asking)
  }

  /** From what is known now. */
  site(): SiteResource {
    const { time, scrub, describe } = this.#init
    const status = this.#init.status()
    const own = { outcome: 'answered', last: this.#ownReport(() => status) } as const
    const view = this.#init.view()
    const heard = (id: NodeId) => (id === view.self ? own : this.#survey.heard(id))
    const applications = this.#init.applications?.() ?? []
    return {
      ...presentSite({ view, status, heard, timeMs: time.wallMs(), scrub, describe }),
      ...(applications.length > 0 && { applications }),
    }
  }

  events(query: EventQuery): EventList {
    return this.#events.list(query)
  }

  plans(): PlanHistory {
    return this.#events.plans()
  }

  /** One node's part of a support bundle. */
  async support(nodeId: NodeId): Promise<SupportResource> {
    const view = this.#init.view()
    const knowledge = siteNodeIds(view).includes(nodeId) ? knowledgeOf(view, nodeId, undefined) : 'silent'
    const ask = () => this.#exchange.ask({ to: nodeId, kind: 'support', events: null }, supportCodec)
    const files =
      nodeId === view.self
        ? await this.#ownSupport()
        : knowledge === 'pending' || knowledge === 'current'
          ? await ask()
          : knowledge
    const resource = { apiVersion, kind: 'Support', nodeId } as const
    return typeof files === 'string'
      ? { ...resource, knowledge: files, files: null }
      : { ...resource, knowledge: 'current', files }
  }

  /** A node that does not serve the topic counts as silent. */
  ask<Answer extends object>(to: NodeId, topic: Topic, codec: Codec<Answer>): Promise<Answer | NoAnswer> {
    return this.#exchange.ask({ to, kind: topic, events: null }, codec)
  }

  serve(topic: Topic, answer: () => object | Promise<object>): void {
    this.#topics.set(topic, answer)
  }

  #forget(): void {
    this.#survey.forget()
    this.#events.forget()
  }

  #ownReport(status: () => NodeStatus = this.#init.status): {
    readonly report: NodeReport
    readonly at: Instant
  } {
    const { usage, scrub } = this.#init
    const view = this.#init.view()
    if (this.#report === undefined || view.now - this.#report.at >= reuseMs.report)
      this.#report = {
        report: nodeReport(view, status(), usage(), scrub, this.#init.protection?.()),
        at: view.now,
      }
    return this.#report
  }

  #ownSupport(): Promise<SupportFiles> {
    return (this.#support ??= this.#init.support().finally(() => {
      later(this.#init.time, reuseMs.support, () => (this.#support = undefined))
    }))
  }

  async #answer({ kind, events }: Question): Promise<object> {
    if (kind === 'report') return this.#reportBody(events)
    return kind === 'support' ? this.#ownSupport() : (this.#topics.get(kind)?.() ?? {})
  }

  #reportBody(events: Question['events']): ReportBody {
    const { report } = this.#ownReport()
    const all = events === null ? [] : this.#init.entries()
    const next =
      all.findLastIndex(({ run, sequence }) => run === events?.run && sequence === events.sequence) + 1
    let first = all.length
    for (
      let bytes = 0;
      first > Math.max(next, all.length - (events?.limit ?? 0)) && bytes < entryBytesMax;
      first--
    )
      bytes += Buffer.byteLength(JSON.stringify(all[first - 1]))
    const view = this.#init.view()
    const timeMs = Math.max(0, Math.round(this.#init.time.wallMs()))
    return {
      report,
      run: runOf(view),
      now: Math.round(view.now),
      timeMs,
      entries: all.slice(first),
      isContinued: next > 0 && first === next,
    }
  }
}
