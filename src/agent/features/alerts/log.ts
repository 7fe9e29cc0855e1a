import type { AlertItem } from '../../../api/alert-resources.ts'
import { compareIds } from '../../../core/model/ids.ts'
import { type Alert, alertsMax } from './wire.ts'

// The site's alerts as a value that nodes merge in any order. It has one entry for each problem, so it is also the queue.

export const isFiring = ({ endMs }: Alert): boolean => endMs === null

export const isUndelivered = ({ sequence, delivered }: Alert): boolean => delivered < sequence

/** An alert fires with an odd sequence number. */
const firesAtReceiver = ({ delivered }: Alert): boolean => delivered % 2 === 1

/** It has ended before the receiver heard of it. */
export const isMissed = (alert: Alert): boolean =>
  !isFiring(alert) && isUndelivered(alert) && !firesAtReceiver(alert)

export const isWithdrawn = ({ minority, startMs, endMs }: Alert): boolean =>
  minority !== '' && startMs === endMs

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

/**
 * To a node that is cut off, all others seem dead. Withdraws what it could not send, if that began after a time since which
 * the site is known to have had its majority.
 */
export function withdrawn(alerts: readonly Alert[], sinceMs: number): readonly Alert[] {
  return alerts
    .filter(
      (alert) =>
        alert.minority !== '' && alert.startMs >= sinceMs && isUndelivered(alert) && !firesAtReceiver(alert),
    )
    .map((alert) => {
      const sequence = alert.sequence + Number(isFiring(alert))
      return { ...alert, sequence, delivered: sequence, endMs: alert.startMs }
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
