import { accessOf, type Revoked } from './access.ts'
import type { Hash, NodeId } from './ids.ts'
import { sortedIds } from './ids.ts'
import { revokedSecretsMax } from './limits.ts'
import type { PlanBody } from './plan.ts'
import type { AccessStatement } from './statement.ts'

/**
 * Whom a site trusts, and whom it never trusts again. It follows from the signed requests that a plan carries, so every
 * node and every backup has it.
 */
export interface Trust {
  readonly operators: readonly string[]
  /** Digest of the current network secret; empty if this cluster never rotated it. */
  readonly secret: Hash | ''
  readonly banned: readonly NodeId[]
  readonly revoked: Revoked
}

type Source = Pick<PlanBody, 'operatorKey' | 'access' | 'provenance'>

const known = new WeakMap<Source, Trust>()

/** The trust of a plan. Before there is one, pass the token: a node then trusts the key that it names. */
export function trustOf(source: Source): Trust {
  const cached = known.get(source)
  if (cached !== undefined) return cached
  const { operators, secret, banned } = accessOf(source)
  const requests = accessRequestsOf(source)
  const everNamed = [
    source.operatorKey,
    ...(source.provenance?.baseline.operators ?? []),
    ...requests.flatMap((request) => [...request.operators, ...(request.revokes?.keys ?? [])]),
  ]
  const keys = sortedIds(everNamed).filter((key) => key !== 'none' && !operators.includes(key))
  const secrets = [...new Set(requests.flatMap(({ revokes }) => revokes?.secrets ?? []))]
  const trust = { operators, secret, banned, revoked: { keys, secrets: secrets.slice(-revokedSecretsMax) } }
  known.set(source, trust)
  return trust
}

/** What a peer, an operator or a request presents. */
export interface Credentials {
  readonly key?: string
  readonly node?: NodeId
  readonly hasOldToken?: boolean
}

export type TrustRefusal = 'NotAnOperator' | 'Banned' | 'TokenRotated'

/** Why these credentials are refused. Links, signed requests, `muster connect` and network boot all ask this. */
export function refusalOf(
  { operators = [], banned = [] }: Partial<Pick<Trust, 'operators' | 'banned'>>,
  { key, node, hasOldToken }: Credentials,
): TrustRefusal | undefined {
  if (key !== undefined && !operators.includes(key)) return 'NotAnOperator'
  if (node !== undefined && banned.includes(node)) return 'Banned'
  return hasOldToken === true ? 'TokenRotated' : undefined
}

/** Whether these settings bring back a key or a token that was revoked. */
export function reinstates(
  trust: Trust,
  { operators, secret }: Pick<Trust, 'operators' | 'secret'>,
): boolean {
  const { keys, secrets } = trust.revoked
  const isOldSecret = secret !== trust.secret && (secret === '' || secrets.includes(secret))
  return isOldSecret || operators.some((key) => keys.includes(key))
}

/**
 * Whether the owner certainly has the current token. A client that revokes the old token shows the new one first. Older
 * ones show it last, and may have been interrupted.
 */
export function isTokenDelivered(source: Source): boolean {
  const { secret } = accessOf(source)
  return accessRequestsOf(source).some(
    (request) => request.secret === secret && request.revokes !== undefined,
  )
}

function accessRequestsOf({ provenance }: Source): readonly AccessStatement[] {
  return provenance?.requests.flatMap(({ statement }) => (statement.kind === 'access' ? statement : [])) ?? []
}
