import type { StatusResource } from '../api/resources.ts'
import type { Waiting } from '../core/model/condition.ts'
import type { Instant } from '../core/model/ids.ts'
import { formatAge, waitingLabel } from '../core/status/phrases.ts'
import { isReady, isStalled } from '../core/model/readiness.ts'
import { usage } from '../errors/index.ts'

// What a caller can wait for, and what a node waits for, in words. The command line's help loads this file.

export const planPhases = ['chartered', 'granted', 'active'] as const
export const nodePhases = ['discovery', 'membership', 'plan', 'overlay', 'install', 'k3s'] as const

/** Goals about the whole site. The responding node must be ready for them too. */
export const siteGoals: readonly string[] = ['applications', 'healthy']

/** Turns a goal into a predicate of the status. Throws ERR_USAGE. */
export function parseGoal(text: string): (status: StatusResource) => boolean {
  const planRank = planPhases.findIndex((phase) => phase === text)
  if (planRank >= 0) {
    return ({ plan }) => plan !== null && planPhases.findIndex((phase) => phase === plan.phase) >= planRank
  }
  const phaseRank = nodePhases.findIndex((phase) => phase === text)
  if (phaseRank >= 0) return ({ phase }) => nodePhases.findIndex((each) => each === phase) >= phaseRank
  if (text === 'ready' || siteGoals.includes(text))
    return (status) => status.plan?.phase === 'active' && isReady(status.conditions)
  const generation = /^plan=(\d{1,9})$/.exec(text)?.[1]
  if (generation !== undefined) return ({ plan }) => plan !== null && plan.generation >= Number(generation)
  if (/^[A-Z][A-Za-z0-9]+$/.test(text))
    return (status) => holds(status, text) && !isStalled(status.conditions)
  throw usage(`'${text}' is not a goal: see \`muster wait --help\``)
}

function holds(status: StatusResource, type: string): boolean {
  return status.conditions.some((condition) => condition.type === type && condition.status === 'true')
}

/** One thing that a node is waiting for, in one line. */
export function waitingLine(waiting: Waiting, now: Instant): string {
  const missing = waiting.missing.length === 0 ? '' : `, missing ${waiting.missing.join(', ')}`
  const retry = waiting.retryAt === undefined ? '' : `, retry ${retryText(waiting.retryAt, now)}`
  const age = formatAge(now - waiting.since)
  return `${waitingLabel(waiting)} ${waiting.have}/${waiting.need}${missing}, for ${age}${retry}: ${waiting.message}`
}

/** For example `in 3s`; empty if the node does not retry on a timer. */
export function retryText(retryAt: Instant | undefined, now: Instant): string {
  if (retryAt === undefined) return ''
  return retryAt <= now ? 'now' : `in ${formatAge(retryAt - now)}`
}
