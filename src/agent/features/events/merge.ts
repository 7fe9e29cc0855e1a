import { hash } from 'node:crypto'
import type { SiteEvent } from '../../../api/site-resources.ts'
import type { Instant, NodeId } from '../../../core/model/ids.ts'
import { listed } from '../../../core/status/phrases.ts'
import { compareNames } from '../site/report.ts'
import { kindOf } from './catalogue.ts'
import type { Entry } from './entry.ts'
import { messageOf, noBase } from './entry.ts'
import type { EventSource, Placed } from './placement.ts'
import { placeEntries } from './placement.ts'

/** One event of the site, with the entries that it is made of. */
export interface Merged {
  readonly at: Instant
  readonly isEstimated: boolean
  readonly generation: number
  /** For a difference between plans: the first digits of the hash of the later one. Otherwise empty. */
  readonly plan: string
  readonly records: readonly Placed[]
}

/** Nodes that see the same within this time have seen one event. */
const sameWithinMs = 60_000

const outlierMs = 10_000

const seenByMax = 8

/** The events of all nodes, oldest first and without duplicates. Pure. The first source is the merging node. */
export function mergeEvents(sources: readonly EventSource[], now: Instant): readonly Merged[] {
  const self = sources[0]?.nodeId ?? ''
  const placed = withoutRedundant(placeEntries(sources, now), self).toSorted((a, b) => a.at - b.at)
  const groups: Placed[][] = []
  const open = new Map<string, Placed[]>()
  for (const one of placed) {
    const { scope } = kindOf(one.entry.code)
    const group = scope === 'node' ? undefined : open.get(contentOf(one.entry))
    const isRepeated = group !== undefined && hasSource(group, one.source)
    if (
      group === undefined ||
      (scope === 'observed' && (isRepeated || one.at - group[0]!.at > sameWithinMs))
    ) {
      groups.push([one])
      if (scope !== 'node') open.set(contentOf(one.entry), groups.at(-1)!)
    } else if (!isRepeated) group.push(one)
  }
  return afterTheirPlans(groups.map(mergedOf)).toSorted((a, b) => a.at - b.at || a.generation - b.generation)
}

function hasSource(group: readonly Placed[], source: EventSource): boolean {
  return group.some((one) => one.source === source)
}

const contents = new WeakMap<Entry, string>()

/** The same for the entries of different nodes that say the same. */
function contentOf(entry: Entry): string {
  const { code, key, text, subject, fields } = entry
  if (!contents.has(entry))
    contents.set(
      entry,
      hash(
        'sha256',
        JSON.stringify([code, key, text, subject, Object.entries(fields).map(String).toSorted()]),
        'base64',
      ),
    )
  return contents.get(entry)!
}

/** Drops differences that span several plans if the single steps are known, and what others say of a plan that this node saw. */
function withoutRedundant(placed: readonly Placed[], self: NodeId): readonly Placed[] {
  const isStep = ({ base, generation }: Entry): boolean => base !== noBase && base === generation - 1
  const steps = placed.filter(({ entry }) => isStep(entry))
  const known = new Set(steps.map(({ entry }) => entry.generation))
  const own = steps.filter(({ source }) => source.nodeId === self)
  const [ownPlans, ownEvents] = [
    new Set(own.map(({ entry }) => entry.key)),
    new Set(own.map(({ entry }) => contentOf(entry))),
  ]
  const isCovered = ({ base, generation }: Entry): boolean => {
    for (let step = base + 1; step <= generation; step++) if (!known.has(step)) return false
    return true
  }
  return placed.filter(({ entry }) => {
    if (entry.base === noBase) return true
    if (isStep(entry)) return !ownPlans.has(entry.key) || ownEvents.has(contentOf(entry))
    return !isCovered(entry)
  })
}

function mergedOf(records: readonly Placed[]): Merged {
  const { entry } = records[0]!
  const exact = records.length === 1 ? records : records.filter(({ isEstimated }) => !isEstimated)
  const { at, isEstimated } = timeOf(exact.length > 0 ? exact : records, entry.code)
  const plan = entry.base === noBase || kindOf(entry.code).scope !== 'cluster' ? '' : entry.key
  return { at, isEstimated, plan, generation: entry.generation, records }
}

/**
 * An event as the API shows it. What a node says begins with its name, and what one other node alone says about the cluster is
 * marked, so no node can speak for another.
 * @param zeroMs the date of instant 0 on the merging clock
 */
export function presentEvent({ at, isEstimated, records }: Merged, self: NodeId, zeroMs: number): SiteEvent {
  const first = records[0]!
  const { entry, source } = records.find((one) => one.source.nodeId === self) ?? first
  const { scope, level } = kindOf(entry.code)
  const names = records.map((one) => one.source.name).toSorted(compareNames)
  const isHearsay = scope === 'cluster' && records.length === 1 && source.nodeId !== self
  const identity =
    scope === 'cluster'
      ? contentOf(first.entry)
      : `${first.source.nodeId} ${first.entry.run} ${first.entry.sequence}`
  const message = messageOf(entry, listed(names, 3))
  const isAboutItself = scope === 'node' || (entry.code.startsWith('Condition') && records.length === 1)
  return {
    id: hash('sha256', identity).slice(0, 16),
    time: new Date(zeroMs + at).toISOString(),
    ...(isEstimated ? { isTimeEstimated: true } : {}),
    level,
    code: entry.code,
    message: isHearsay ? `According to ${source.name}: ${message}` : message,
    subject: isAboutItself ? source.nodeId : entry.subject,
    fields: records.length === 1 && source.nodeId !== self ? asClaim(entry.fields) : entry.fields,
    generation: entry.generation,
    seenBy: names.slice(0, seenByMax),
  }
}

/** Events carry no signatures, so one other node alone cannot say who signed a request. */
function asClaim({ signer, ...others }: Entry['fields']): Entry['fields'] {
  return signer === undefined ? others : { ...others, claimedSigner: signer }
}

/** The record that dates an event: usually the earliest. */
function timeOf(records: readonly Placed[], code: string): Placed {
  // Otherwise a node could seem to recover before it failed.
  if (code === 'ConditionRecovered' || records.length === 1) return records.at(-1)!
  const [first, second, third] = records
  // One node alone must not be able to move an event of the cluster far.
  const isOutlier =
    kindOf(code).scope === 'cluster' && third !== undefined && second!.at - first!.at > outlierMs
  return isOutlier ? second! : first!
}

/** An estimate can be a little early. It must not put an event before the plan under which it happened. */
function afterTheirPlans(merged: readonly Merged[]): readonly Merged[] {
  const plans = new Map(
    merged.filter(({ plan }) => plan !== '').map(({ generation, at }) => [generation, at]),
  )
  return merged.map((one) => {
    const earlyMs = (plans.get(one.generation) ?? one.at) - one.at
    const isEarly = one.isEstimated && one.plan === '' && earlyMs > 0 && earlyMs < outlierMs
    return isEarly ? { ...one, at: one.at + earlyMs + 1 } : one
  })
}
