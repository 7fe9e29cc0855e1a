import type { NodeId } from './ids.ts'

/** Why a node is no longer a server. `hung` from level 4 on. */
export type ServerEnd = 'died' | 'lost-its-data' | 'banned' | 'hung'

type Plain<Code extends string> = Code extends string ? { readonly code: Code } : never

/** Why a plan gives a node its role, or retires it: a code with its values. `planner/sentences.ts` has the texts. */
export type Cause =
  | Plain<'joined' | 'returned' | 'left' | 'removed-by-order' | 'not-in-team' | 'could-not-join'>
  | Plain<'initialiser' | 'team' | 'dead-and-out-of-etcd' | 'banned'>
  | { readonly code: 'one-more-server'; readonly have: number; readonly need: number }
  | { readonly code: 'too-many-servers'; readonly need: number }
  /** It left the control plane. */
  | { readonly code: 'server-ended'; readonly end: ServerEnd }
  /** Its addition was given up: it ended before it had joined. */
  | { readonly code: 'ended-while-joining'; readonly end: ServerEnd }
  /** Its addition was given up, because another server ended and must be replaced first. */
  | { readonly code: 'waits-for-replacement'; readonly end: ServerEnd }
  /** A former server serves again, because all these have ended. */
  | { readonly code: 'serves-again'; readonly for: readonly NodeId[]; readonly end: ServerEnd }

/**
 * A cause as a plan carries it. A node that has not changed since level 1 has a sentence (`planner/level1-causes.ts`),
 * so check `typeof` before you use it.
 */
export type WrittenCause = Cause | string

const decisive: Readonly<Partial<Record<Cause['code'], string>>> = {
  'removed-by-order': 'removed by the operator',
  'could-not-join': 'could not join the control plane',
}

/** Whether a plan names this cause, at any level. */
export function isCause(written: WrittenCause, code: 'removed-by-order' | 'could-not-join'): boolean {
  return typeof written === 'string' ? written === decisive[code] : written.code === code
}

/** Whether a node lost its role because it could not join the control plane, or because its own k3s hung. */
export function hasFailedAsServer(written: WrittenCause): boolean {
  if (isCause(written, 'could-not-join')) return true
  if (typeof written === 'string') return false
  return (written.code === 'server-ended' || written.code === 'ended-while-joining') && written.end === 'hung'
}
