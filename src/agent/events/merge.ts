import { hash } from 'node:crypto'
import type { SiteEvent } from '../../api/site-resources.ts'
import type { Instant, NodeId } from '../../core/model/ids.ts'
import { listed } from '../../core/status/phrases.ts'
import { kindOf } from './catalogue.ts'
import type { Entry } from './entry.ts'
import { messageOf, noBase } from './entry.ts'
import type { EventSource, Placed } from './placement.ts'
import { placeEntries } from './placement.ts'

/** One event of the site, with the entries that it is made of. */
export interface Merged {
  readonly event: Omit<SiteEvent, 'time'>
  readonly at: Instant
  /** For a difference between plans: the first digits of the hash of the later one. Otherwise empty. */
  readonly plan: string
  readonly entries: readonly Entry[]
}

/** Nodes that see the same within this time have seen one event. */
const sameWithinMs = 60_000

const outlierMs = 10_000

const seenByMax = 8

const compareNames = new Intl.Collator('en', { numeric: true }).compare

/**
 * The events of all nodes, oldest first and without duplicates. Pure. The first source is the merging node. What a node says
 * begins with its name, and what it alone says about the cluster is marked, so no node can speak for another.
 */
export function mergeEvents(sources: readonly EventSource[], now: Instant): readonly Merged[] {
  const self = sources[0]?.nodeId ?? ''
  const placed = withoutRedundant(placeEntries(sources, now), self).toSorted((a, b) => a.at - b.at)
  const groups: Placed[][] = []
  const open = new Map<string, Placed[]>()
  for (const one of placed) {
    const identity = identityOf(one)
    const group = open.get(identity)
    const isRepeated = group?.some(({ source }) => source === one.source) === true
    const isObserved = kindOf(one.entry.code).scope === 'observed'
    if (group === undefined || (isObserved && (isRepeated || one.at - group[0]!.at > sameWithinMs))) {
      groups.push([one])
      open.set(identity, groups.at(-1)!)
    } else if (!isRepeated) group.push(one)
  }
  return groups
    .map((group) => mergedOf(group, self))
    .toSorted((a, b) => a.at - b.at || a.event.generation - b.event.generation)
}

function identityOf({ source, entry }: Placed): string {
  const { code, key, text, subject, fields, run, sequence } = entry
  switch (kindOf(code).scope) {
    case 'cluster':
      return JSON.stringify([code, key, text, subject, fields])
    case 'observed':
      return JSON.stringify([code, text, subject, fields])
    case 'node':
      return `${source.nodeId} ${run} ${sequence}`
  }
}

/** Drops differences that span several plans if the single steps are known, and what others say of a plan that this node saw. */
function withoutRedundant(placed: readonly Placed[], self: NodeId): readonly Placed[] {
  const isStep = ({ base, generation }: Entry): boolean => base !== noBase && base === generation - 1
  const steps = placed.filter(({ entry }) => isStep(entry))
  const known = new Set(steps.map(({ entry }) => entry.generation))
  const own = steps.filter(({ source }) => source.nodeId === self)
  const [ownPlans, ownEvents] = [new Set(own.map(({ entry }) => entry.key)), new Set(own.map(identityOf))]
  const isCovered = ({ base, generation }: Entry): boolean => {
    for (let step = base + 1; step <= generation; step++) if (!known.has(step)) return false
    return true
  }
  return placed.filter((one) => {
    const { entry } = one
    if (entry.base === noBase) return true
    if (isStep(entry)) return !ownPlans.has(entry.key) || ownEvents.has(identityOf(one))
    return !isCovered(entry)
  })
}

function mergedOf(group: readonly Placed[], self: NodeId): Merged {
  const first = group[0]!
  const { entry, source } = group.find((one) => one.source.nodeId === self) ?? first
  const { scope, level } = kindOf(entry.code)
  const names = group.map((one) => one.source.name).toSorted(compareNames)
  const exact = group.filter(({ isEstimated }) => !isEstimated)
  const timed = exact.length > 0 ? exact : group
  const { at, isEstimated } = timeOf(timed, entry.code)
  const isHearsay = scope === 'cluster' && group.length === 1 && source.nodeId !== self
  const identity =
    scope === 'cluster'
      ? identityOf(first)
      : `${first.source.nodeId} ${first.entry.run} ${first.entry.sequence}`
  const message = messageOf(entry, listed(names, 3))
  const isAboutItself = scope === 'node' || (entry.code.startsWith('Condition') && group.length === 1)
  return {
    at,
    plan: entry.base === noBase || scope !== 'cluster' ? '' : entry.key,
    entries: group.map((one) => one.entry),
    event: {
      id: hash('sha256', identity).slice(0, 16),
      ...(isEstimated ? { isTimeEstimated: true } : {}),
      level,
      code: entry.code,
      message: isHearsay ? `According to ${source.name}: ${message}` : message,
      subject: isAboutItself ? source.nodeId : entry.subject,
      fields: entry.fields,
      generation: entry.generation,
      seenBy: names.slice(0, seenByMax),
    },
  }
}

/** The record that dates an event: usually the earliest. */
function timeOf(records: readonly Placed[], code: string): Placed {
  // Otherwise a node could seem to recover before it failed.
  if (code === 'ConditionRecovered') return records.at(-1)!
  const [first, second, third] = records
  // One node alone must not be able to move an event of the cluster far.
  const isOutlier =
    kindOf(code).scope === 'cluster' && third !== undefined && second!.at - first!.at > outlierMs
  return isOutlier ? second! : first!
}
