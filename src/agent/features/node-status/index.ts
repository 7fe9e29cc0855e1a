import type { ConditionType } from '../../../core/model/condition-catalogue.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import { assignmentOf, type PlanBody } from '../../../core/model/plan.ts'
import { shownSystem } from '../../../core/model/rollout.ts'
import { version } from '../../../version.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { kindOf } from '../events/catalogue.ts'
import type { EventsFeature } from '../events/index.ts'

/** These are always shown, and any other while it is false. */
const shown: ReadonlySet<string> = new Set<ConditionType>([
  'OverlayReady',
  'VotersQuorum',
  'DnsResolves',
  'RolledOut',
  'BackedUp',
  'ApplicationsCurrent',
])
const statuses = { true: 'True', false: 'False', unknown: 'Unknown' } as const

/** Messages contain ages, so a new message alone waits this long. It also repairs what a restore has undone. */
const refreshMs = 300_000
/** Kubernetes keeps an event for an hour. */
const eventAgeMsMax = 3_600_000
const eventsPerPass = 10

/** Shows this node's versions, conditions and events in `kubectl describe node`. */
export function nodeStatusFeature(
  context: Context,
  { journal, scrub }: Pick<EventsFeature, 'journal' | 'scrub'>,
  isServing: () => boolean,
): Feature {
  const { kubernetes, time, self } = context
  const markedDead = new Set<NodeId>()
  let published = { summary: '', at: 0 }
  let sequence = journal.entries.at(-1)?.sequence ?? 0

  async function publish(name: string): Promise<void> {
    const { own } = context.view()
    const image = shownSystem(own)?.version
    const labels = {
      'muster/version': labelValue(version),
      ...(image && { 'muster/os-version': labelValue(image) }),
    }
    const conditions = context
      .status()
      .conditions.filter(({ type, status }) => shown.has(type) || status === 'false')
    // A node that was taken for dead has a new incarnation.
    const summary = JSON.stringify([
      labels,
      own.incarnation,
      conditions.map(({ type, reason, message }) => [
        type,
        type === 'ApplicationsCurrent' ? message : reason,
      ]),
    ])
    if (summary === published.summary && time.now() - published.at < refreshMs) return
    const written = conditions.map(({ type, status, reason, message }) => ({
      type,
      status: statuses[status],
      reason,
      message: scrub(message),
    }))
    if (await kubernetes.nodeStatus.publish(name, labels, written, context.config.labels))
      published = { summary, at: time.now() }
  }

  async function recordEvents(name: string): Promise<void> {
    const due = journal.entries.filter(
      (entry) =>
        entry.sequence > sequence &&
        time.wallMs() - entry.timeMs < eventAgeMsMax &&
        (kindOf(entry.code).scope === 'node' || entry.subject === self),
    )
    for (const { run, code, text, timeMs, sequence: number } of due.slice(0, eventsPerPass)) {
      const { scope, level } = kindOf(code)
      const message = scope === 'cluster' ? text : `${name}${text.startsWith(':') ? '' : ' '}${text}`
      if (
        !(await kubernetes.nodeStatus.record(name, {
          id: `${run}-${number}`,
          reason: code,
          message,
          isWarning: level !== 'info',
          timeMs,
        }))
      )
        return
      sequence = number
    }
  }

  async function markDead(body: PlanBody): Promise<void> {
    for (const {
      record: { nodeId },
      liveness,
    } of context.glance().membership.members) {
      if (liveness !== 'dead') markedDead.delete(nodeId)
      else if (!markedDead.has(nodeId)) {
        const name = assignmentOf(body, nodeId)?.name
        if (name !== undefined && isServing() && (await kubernetes.nodeStatus.markUnknown(name)))
          markedDead.add(nodeId)
      }
    }
  }

  async function reconcile(): Promise<void> {
    const { chain, k3sObservation } = context.view()
    const body = chain.newest?.plan.body
    const name = body && assignmentOf(body, self)?.name
    if (body === undefined || name === undefined || k3sObservation?.ready !== true)
      return void (published = { summary: '', at: 0 })
    await publish(name)
    await recordEvents(name)
    await markDead(body)
  }

  return { controllers: [{ name: 'node-status', everyMs: 10_000, pausesFirst: true, reconcile }] }
}

function labelValue(text: string): string {
  return text
    .replaceAll(/[^\w.-]/g, '_')
    .slice(0, 63)
    .replaceAll(/^[_.-]+|[_.-]+$/g, '')
}
