import type { RecoveryResource } from '../../api/resources.ts'
import { tokenOf } from '../../components/keys.ts'
import type { Revoked } from '../../core/model/access.ts'
import type { NodeId } from '../../core/model/ids.ts'
import type { Trust } from '../../core/model/trust.ts'
import { secretDigest } from '../admission.ts'
import type { Session } from '../session.ts'
import { refused } from './site.ts'

/** What a restore, a rekey or a heal revokes. */
export interface Revocations extends Revoked {
  /** Nodes to ban, with the addresses to block. */
  readonly bans: ReadonlyMap<NodeId, readonly string[]>
  readonly rotatesToken: boolean
}

export const noRevocations: Revocations = { keys: [], secrets: [], bans: new Map(), rotatesToken: false }

/** The trust of a backup, or of the other side of a site. */
interface OtherTrust extends Omit<Trust, 'operators'> {
  readonly networkId: string
}

/**
 * What the other has revoked, and this cluster has not. Nothing that it trusts is taken over, since that may have been
 * revoked later. Throws ERR_RECOVERY_REFUSED if it has revoked the key that signs.
 * @param name what to call it
 */
export async function revocationsOf(
  session: Session,
  site: RecoveryResource,
  other: OtherTrust,
  name: string,
): Promise<Revocations> {
  const { revoked: own = noRevocations } = site
  const { publicKey } = await (await session.key()).open(site.operators)
  if (other.revoked.keys.includes(publicKey))
    throw refused(
      `${name} has removed the operator key ${publicKey.slice(0, 12)}…`,
      'Sign with a key that was not removed. If this cluster lacks it, add it first with `muster operator add`.',
    )
  return {
    keys: other.revoked.keys.filter((key) => !own.keys.includes(key)),
    secrets: other.revoked.secrets.filter((secret) => !own.secrets.includes(secret)),
    bans: new Map(other.banned.filter((id) => !site.banned.includes(id)).map((id) => [id, []])),
    rotatesToken: await hasRevokedToken(session, site, other),
  }
}

async function hasRevokedToken(
  session: Session,
  site: RecoveryResource,
  other: OtherTrust,
): Promise<boolean> {
  if (other.secret === '' && other.revoked.secrets.length === 0) return false
  const token = tokenOf((await session.call('GET /v1/token')).token)
  // Before level 4, a rotation does not name the token that it replaces. The first one is certainly among them.
  const isFirst = token.network === undefined && other.secret !== '' && other.networkId === site.networkId
  return isFirst || other.revoked.secrets.includes(secretDigest(token))
}

/** The lines of a review, each with its label. */
export function describeRevocations(
  site: RecoveryResource,
  { bans, keys, rotatesToken }: Revocations,
): readonly (readonly [string, string] | false)[] {
  const nameOf = (id: NodeId): string => site.items.find(({ nodeId }) => nodeId === id)?.name || id
  return [
    bans.size > 0 && ['Bans', [...[...bans.keys()].map(nameOf), ...[...bans.values()].flat()].join(', ')],
    keys.length > 0 && ['Revokes', keys.map((key) => `operator key ${key.slice(0, 12)}…`).join(', ')],
    rotatesToken && [
      'New token',
      'The present one stops working. Machines outside this cluster need the new one.',
    ],
  ]
}
