import type { AlertItem } from '../../../api/alert-resources.ts'
import { compareIds } from '../../../core/model/ids.ts'
import { nodeUnreachable } from './rules.ts'
import { type Alert, alertsMax } from './wire.ts'

// The site's alerts as a value that nodes merge in any order. It has one entry for each problem, so it is also the queue.

export const isFiring = ({ endMs }: Alert): boolean => endMs === null

export const isUndelivered = ({ sequence, delivered }: Alert): boolean => delivered < sequence

/** It has ended before the receiver heard of it. */
export const isMissed = (alert: Alert): boolean => !isFiring(alert) && alert.delivered < alert.sequence - 1

/** The most important come first, and the least important are dropped if there are too many. */
export function merged(...lists: readonly (readonly Alert[])[]): readonly Alert[] {
  const latest = [...Map.groupBy(lists.flat(), ({ id }) => id).values()].map((versions) => ({
    ...versions.toSorted(
      (a, b) => b.sequence - a.sequence || compareIds(a.minority, b.minority) || a.startMs - b.startMs,
    )[0]!,
    delivered: Math.max(...versions.map(({ delivered }) => delivered)),
  }))
  return latest.toSorted(byImportance).slice(0, alertsMax)
}

/** To a node that is cut off, all others seem dead. What it could not send is withdrawn once it is back with the majority. */
export function withoutIllusions(alerts: readonly Alert[]): readonly Alert[] {
  const cutOff = alerts.filter(({ name, minority }) => name === nodeUnreachable.name && minority === '')
  return alerts.map((alert) => {
    const { minority, startMs, sequence, delivered } = alert
    // Firing has the odd numbers. A receiver that has heard of it needs the end too.
    if (!isUndelivered(alert) || delivered % 2 === 1) return alert
    const overlaps = (other: Alert): boolean =>
      (other.endMs ?? Number.POSITIVE_INFINITY) >= startMs &&
      other.startMs <= (alert.endMs ?? Number.POSITIVE_INFINITY)
    if (!cutOff.some((other) => other.nodeId === minority && overlaps(other))) return alert
    const ended = sequence + (sequence % 2)
    return { ...alert, sequence: ended, delivered: ended, endMs: startMs }
  })
}

/** Among equals, an older alert that fires keeps its place: otherwise it would fire anew, and push out another. */
function byImportance(a: Alert, b: Alert): number {
  const rank = (alert: Alert): number => {
    if (isFiring(alert))
      return Number(alert.nodeId !== '') + Number(alert.nodeId !== '' && alert.severity === 'warning')
    return isUndelivered(alert) ? 3 : 4
  }
  return (
    rank(a) - rank(b) || (b.endMs ?? 0) - (a.endMs ?? 0) || a.startMs - b.startMs || compareIds(a.id, b.id)
  )
}

export function itemOf(alert: Alert): AlertItem {
  const { id, sequence, name, reason, severity, node, message, hint, startMs, endMs } = alert
  return {
    id,
    sequence,
    status: isFiring(alert) ? 'firing' : 'resolved',
    name,
    reason,
    severity,
    node,
    message,
    hint,
    startsAt: new Date(startMs).toISOString(),
    endsAt: endMs === null ? null : new Date(endMs).toISOString(),
  }
}
