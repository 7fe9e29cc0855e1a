import { randomBytes } from 'node:crypto'
import { apiVersion } from '../../../api/resources.ts'
import type { EventGap, EventList, EventQuery, PlanHistory } from '../../../api/site-resources.ts'
import { hashAt } from '../../../core/consensus/chain.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import type { NodeView } from '../../../core/node.ts'
import { counted } from '../../../core/status/phrases.ts'
import type { Entry } from '../events/entry.ts'
import { noBase } from '../events/entry.ts'
import type { Merged } from '../events/merge.ts'
import { mergeEvents, presentEvent } from '../events/merge.ts'
import type { EventSource } from '../events/placement.ts'
import { runOf } from '../events/recorder.ts'
import { knowledgeOf, siteNodeIds } from './present-site.ts'
import { nodeNames } from './report.ts'
import type { Known, Survey } from './survey.ts'

const limitDefault = 1_000
/** A list of so many events fits into one response of the API. */
const limitMax = 5_000
const plansMax = 200

export interface SiteEventsInit {
  readonly view: () => NodeView
  readonly timeMs: () => number
  readonly own: () => readonly Entry[]
  readonly survey: Pick<Survey, 'revision'> & {
    heard(id: NodeId): Pick<Known, 'outcome' | 'last' | 'events'> | undefined
  }
}

const gapTexts: Readonly<Record<Exclude<EventGap['reason'], 'dropped'>, string>> = {
  pending: 'has not responded yet',
  silent: 'is unreachable',
  unsupported: 'does not serve reports',
  refused: 'reports only to members of its cluster',
}

/** The merged events and plans of a site as resources. They are merged again only when there are new ones. */
export class SiteEvents {
  readonly #init: SiteEventsInit
  readonly #name = randomBytes(4).toString('hex')
  /** In which merge each entry first took part. An event is new if all of its entries are. */
  readonly #arrivals = new WeakMap<Entry, number>()
  #merges = 0
  #last:
    | { readonly own: readonly Entry[]; readonly revision: number; readonly merged: readonly Merged[] }
    | undefined

  constructor(init: SiteEventsInit) {
    this.#init = init
  }

  list({ sinceMs = Number.POSITIVE_INFINITY, after = '', limit = limitDefault }: EventQuery): EventList {
    const view = this.#init.view()
    const zeroMs = this.#init.timeMs() - view.now
    const merged = this.#merged(view)
    const [name, count] = after.split('-')
    const seen = name === this.#name ? Number(count) : 0
    const from = view.now - sinceMs
    const wanted = (seen === this.#merges ? [] : merged).filter(
      ({ at, records }) => at >= from && !records.some(({ entry }) => this.#arrivals.get(entry)! <= seen),
    )
    const shown = wanted.slice(-Math.min(limit, limitMax))
    return {
      apiVersion,
      kind: 'EventList',
      time: dateOf(zeroMs + view.now),
      items: shown.map((one) => presentEvent(one, view.self, zeroMs)),
      omitted: wanted.length - shown.length,
      gaps: this.#gaps(view, merged, from),
      cursor: `${this.#name}-${this.#merges}`,
    }
  }

  plans(): PlanHistory {
    const view = this.#init.view()
    const zeroMs = this.#init.timeMs() - view.now
    const name = nodeNames(view)
    const byPlan = Map.groupBy(this.#mergedWithAllPlans(view), ({ plan }) => plan)
    const items = view.chain.headers
      .slice(-plansMax)
      .map(({ header: { generation, epoch, phase, voters } }) => {
        const changes = (byPlan.get(hashAt(view.chain, generation)?.slice(0, 16) ?? '-') ?? []).map((one) =>
          presentEvent(one, view.self, zeroMs),
        )
        return {
          generation,
          epoch,
          phase,
          voters: voters.map(name).toSorted(),
          time: changes[0]?.time ?? null,
          changes,
        }
      })
    return { apiVersion, kind: 'PlanHistory', items }
  }

  /** Frees the merged events. */
  forget(): void {
    this.#last = undefined
  }

  #sources(view: NodeView): readonly EventSource[] {
    const { own, survey, timeMs } = this.#init
    const name = nodeNames(view)
    return siteNodeIds(view).flatMap((nodeId) => {
      const events =
        nodeId === view.self
          ? { entries: own(), origins: new Map([[runOf(view), 0]]), zeroMs: timeMs() - view.now }
          : survey.heard(nodeId)?.events
      return events === undefined ? [] : [{ ...events, nodeId, name: name(nodeId) }]
    })
  }

  #merged(view: NodeView): readonly Merged[] {
    const [own, { revision }] = [this.#init.own(), this.#init.survey]
    if (this.#last?.own === own && this.#last.revision === revision) return this.#last.merged
    const sources = this.#sources(view)
    this.#merges++
    for (const { entries } of sources)
      for (const entry of entries) if (!this.#arrivals.has(entry)) this.#arrivals.set(entry, this.#merges)
    this.#last = { own, revision, merged: mergeEvents(sources, view.now) }
    return this.#last.merged
  }

  /** The last merge will do, unless a difference between plans has arrived since. */
  #mergedWithAllPlans(view: NodeView): readonly Merged[] {
    const isNew = (entry: Entry): boolean => entry.base !== noBase && !this.#arrivals.has(entry)
    const hasNew = this.#sources(view).some(({ entries }) => entries.some(isNew))
    return hasNew || this.#last === undefined ? this.#merged(view) : this.#last.merged
  }

  #gaps(view: NodeView, merged: readonly Merged[], from: number): readonly EventGap[] {
    const name = nodeNames(view)
    const sources = new Map(this.#sources(view).map((source) => [source.nodeId, source]))
    // Events that were dropped before the wanted time are not missed.
    const earlier = new Map<NodeId, number>()
    for (const { at, records } of merged) {
      if (at >= from) break
      for (const { source, entry } of records)
        earlier.set(source.nodeId, Math.max(earlier.get(source.nodeId) ?? 0, entry.sequence))
    }
    return siteNodeIds(view).flatMap((nodeId: NodeId): EventGap[] => {
      const gap = { nodeId, name: name(nodeId) }
      const entries = sources.get(nodeId)?.entries
      const knowledge =
        nodeId === view.self ? 'current' : knowledgeOf(view, nodeId, this.#init.survey.heard(nodeId))
      const reason = knowledge === 'current' && entries === undefined ? 'pending' : knowledge
      if (reason !== 'current') {
        const what = entries === undefined ? 'its own events are missing' : 'its newest events may be missing'
        return [{ ...gap, reason, message: `${gap.name} ${gapTexts[reason]}: ${what}.` }]
      }
      const start = entries!.findIndex(({ sequence }) => sequence === earlier.get(nodeId))
      const missing =
        (entries!.at(-1)?.sequence ?? 0) - (entries![start]?.sequence ?? 0) - (entries!.length - 1 - start)
      return missing > 0
        ? [
            {
              ...gap,
              reason: 'dropped',
              message: `${gap.name}: ${counted(missing, 'older event')} not available.`,
            },
          ]
        : []
    })
  }
}

function dateOf(ms: number): string {
  return new Date(ms).toISOString()
}
