import type { Logger } from '../../../components/index.ts'
import type { Chain } from '../../../core/consensus/chain.ts'
import type { Instant } from '../../../core/model/ids.ts'
import type { ClusterPlan } from '../../../core/model/plan.ts'
import type { SignedStatement } from '../../../core/model/statement.ts'
import type { NodeView } from '../../../core/node.ts'
import type { NodeStatus } from '../../../core/status/types.ts'
import { clipped } from '../../../api/report-limits.ts'
import { nodeNames } from '../site/report.ts'
import { kindOf } from './catalogue.ts'
import type { EventCode } from './catalogue.ts'
import { ContactEvents } from './contact-events.ts'
import type { EventDraft } from './entry.ts'
import { fieldLengthMax, messageOf, noBase } from './entry.ts'
import type { Journal } from './journal.ts'
import { planEvents } from './plan-events.ts'
import { requestReceived } from './requests.ts'
import { StatusEvents } from './status-events.ts'

/** A failure that is logged with every retry is recorded once in this time. */
const repeatAfterMs = 3_600_000

export interface RecorderInit {
  readonly journal: Pick<Journal, 'entries' | 'add'>
  readonly view: () => NodeView
  /** Milliseconds since 1970. */
  readonly timeMs: () => number
  /** Takes secrets out of a text. */
  readonly scrub: (text: string) => string
  readonly logger: Pick<Logger, 'info' | 'warn' | 'error'>
}

/** The name of a start of the agent in entries. */
export function runOf({ boot }: Pick<NodeView, 'boot'>): string {
  return boot.padStart(12, '0').slice(-12)
}

/** A node that lacks the plan before cannot verify who signed the requests and join tickets of a plan. Its provenance is verified. */
function withoutUnverified({ header, body }: ClusterPlan): ClusterPlan {
  const evidence = body.evidence.filter(({ statement }) => statement.kind === 'members')
  return { header, body: { ...body, evidence, passes: [] } }
}

/** Derives a node's events from what its core shows, and writes them to its journal and its log. */
export class Recorder {
  readonly #init: RecorderInit
  readonly #contacts = new ContactEvents()
  readonly #status = new StatusEvents()
  readonly #requests = new WeakSet<SignedStatement>()
  readonly #counts = new Map<EventCode, number>()
  #chain: Chain

  /** Call this before the core's first turn: the plan that it has then is not news. */
  constructor(init: RecorderInit) {
    this.#init = init
    this.#chain = init.view().chain
  }

  /** How often this start has recorded each code. */
  get counts(): ReadonlyMap<EventCode, number> {
    return this.#counts
  }

  /** Call this after every turn of the core, so that no plan is missed. It costs nothing while the plan stays. */
  observePlan(chain: Chain): void {
    if (chain.newest === undefined || chain.hash === this.#chain.hash) return
    const before = this.#chain.newest?.plan
    this.#chain = chain
    const isNext = chain.newest.plan.header.generation === (before?.header.generation ?? -1) + 1
    const plan = isNext ? chain.newest.plan : withoutUnverified(chain.newest.plan)
    const view = this.#init.view()
    const [base, { generation }] = [before?.header.generation ?? -1, plan.header]
    const key = chain.hash.slice(0, 16)
    // A sole voter begins an epoch and applies what that carries in one turn.
    const skipped = before === undefined ? [] : chain.headers.slice(base + 1, -1).map(({ header }) => header)
    for (const signed of [
      ...plan.body.evidence,
      ...[...skipped, plan.header].flatMap(({ request }) => request ?? []),
    ])
      this.request(signed)
    // A node that joins a cluster has not seen it bootstrap.
    const isNewcomer =
      before === undefined && generation > 0 && !chain.headers[0]?.header.voters.includes(view.self)
    const isRelated =
      before === undefined || (before.header.clusterId === plan.header.clusterId && base < generation)
    if (!isNewcomer && isRelated)
      for (const draft of planEvents(before, plan, skipped)) this.record({ ...draft, key, base })
    if (before === undefined || generation === base + 1) return
    const fields = { from: String(base), to: String(generation) }
    this.record({ code: 'PlanCaughtUp', text: `caught up from plan ${base} to plan ${generation}.`, fields })
  }

  /** Call this every second, or every few in a large site. */
  observe(status: NodeStatus): void {
    const view = this.#init.view()
    for (const signed of view.statements) this.request(signed)
    for (const draft of [...this.#contacts.observe(view), ...this.#status.observe(view, status)])
      this.record(draft)
  }

  /** Records a signed request that the core has accepted, once. */
  request(signed: SignedStatement): void {
    if (this.#requests.has(signed)) return
    this.#requests.add(signed)
    const draft = requestReceived(signed, this.#chain.newest?.plan)
    if (draft !== undefined && !this.#init.journal.entries.some(({ key }) => key === draft.key))
      this.record(draft)
  }

  /** Records a line of the log, if its reason is an event. */
  logged(reason: string, message: string): void {
    if (kindOf(reason).isLogged !== true) return
    const view = this.#init.view()
    const text = this.#text(`: ${message.trim().replace(/\.?$/, '.')}`)
    const last = this.#init.journal.entries.findLast(({ code }) => code === reason)
    const isRepeated = last?.run === runOf(view) && last.text === text && view.now - last.at < repeatAfterMs
    if (!isRepeated || kindOf(reason).level === 'info') this.record({ code: reason as EventCode, text })
  }

  record({ code, subject = '', fields = {}, key = '', base = noBase, ...draft }: EventDraft): void {
    const { journal, logger, timeMs, scrub } = this.#init
    const view = this.#init.view()
    const at: Instant = Math.max(0, Math.round(draft.at ?? view.now))
    const text = this.#text(draft.text)
    journal.add({
      run: runOf(view),
      at,
      timeMs: Math.max(0, Math.round(timeMs() - (view.now - at))),
      generation: this.#chain.newest?.plan.header.generation ?? -1,
      code,
      text,
      subject,
      fields: Object.fromEntries(
        Object.entries(fields).map(([name, value]) => [name, clipped(scrub(value), fieldLengthMax)]),
      ),
      key,
      base,
    })
    this.#counts.set(code, (this.#counts.get(code) ?? 0) + 1)
    const { level, isLogged } = kindOf(code)
    if (isLogged !== true)
      logger[level]({ reason: code }, messageOf({ code, text }, nodeNames(view)(view.self)))
  }

  #text(text: string): string {
    return clipped(this.#init.scrub(text))
  }
}
