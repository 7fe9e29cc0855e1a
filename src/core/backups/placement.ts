import type { Hash, NodeId } from '../model/ids.ts'
import { shortId } from '../model/ids.ts'
import { canHold } from './schedule.ts'
import type { ShownBackups } from './shown.ts'
import type { Survey, SurveyedNode } from './survey.ts'

// Which nodes hold the latest backup. Its first live holder names them, because only that node knows its connections.

/** The server that took it, and three other nodes. */
const holdersWanted = 4

/** How many nodes could hold the latest backup now. */
export function holdersPossible({ nodes, holders }: Survey): number {
  return Math.min(holdersWanted, nodes.filter((node) => canHold(node) || holders.includes(node)).length)
}

/** Whom this node asks to copy the latest backup; undefined if nobody, or if that is up to another holder. */
export function copyRequest(survey: Survey, connected: readonly NodeId[]): ShownBackups['copy'] {
  const { latest, holders, nodes, self } = survey
  if (latest === undefined || holders[0]?.id !== self) return undefined
  const reachable = new Set(connected)
  let candidates = nodes.filter((node) => canHold(node) && reachable.has(node.id) && !holders.includes(node))
  const chosen = [...holders]
  while (chosen.length < holdersWanted) {
    const [next, ...others] = candidates.toSorted((a, b) => crowding(a, chosen) - crowding(b, chosen))
    if (next === undefined) break
    chosen.push(next)
    candidates = nodes.filter((node) => others.includes(node))
  }
  const to = chosen.slice(holders.length).map(({ id }) => shortId(id))
  return to.length === 0 ? undefined : { id: latest.id, to: to.toSorted() }
}

/** Zones come first. Within them, servers and workers are mixed: a backup is for the day when the servers are lost. */
function crowding(node: SurveyedNode, chosen: readonly SurveyedNode[]): number {
  const sameZone = chosen.filter(({ zone }) => zone === node.zone).length
  const sameRole = chosen.filter(({ isServer }) => isServer === node.isServer).length
  return sameZone * holdersWanted + sameRole
}

/** The backup that this node is asked to copy. Only a node that holds the latest one may ask. */
export function backupToCopy({ holders, latest, self }: Survey): Hash | undefined {
  if (holders.some(({ id }) => id === self)) return undefined
  const isAsked = holders.some(
    ({ shown: { copy } }) => copy?.id === latest?.id && copy?.to.includes(shortId(self)),
  )
  return isAsked ? latest?.id : undefined
}
