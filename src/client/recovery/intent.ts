import type { AccessResource, RecoveryResource, SignedRequestBody } from '../../api/resources.ts'
import { bannedAtOnceMax } from '../../core/model/limits.ts'
import { ticketsOfMembers } from '../access.ts'
import { accessRequest, banRequest, ownPending, rotation, withNewToken } from '../admission.ts'
import type { Session } from '../session.ts'
import { decoded } from '../settings-request.ts'
import type { Revocations } from './revocations.ts'
import { submitUntilApplied, type Wish } from './submit.ts'

// A command for a disaster is one signed request, which carries all that the command revokes. Once a plan has it, the
// site needs nothing more from this computer. Until then, nothing has changed.

/** How long to wait for the plan that applies the revocations. */
const appliedWithinMs = 30_000

export interface Submitted {
  readonly site: RecoveryResource
  /** The new token, if there is one. */
  readonly token: string | undefined
}

/** Throws ERR_RECOVERY_REFUSED, ERR_ORDER_REFUSED, ERR_TIMEOUT. */
export async function submitIntent(
  session: Session,
  shown: RecoveryResource,
  wish: Wish,
  revocations: Revocations,
  tickets: readonly SignedRequestBody[],
): Promise<Submitted> {
  const key = await session.key()
  const current = await accessAfter(session, wish)
  const { keys, secrets, rotatesToken } = revocations
  const operators = current.operators.filter((one) => !keys.includes(one))
  const next = rotatesToken
    ? await rotation(key, { operators }, (await session.call('GET /v1/token')).token)
    : undefined
  const parts = await banRequests(session, current, revocations)
  const revoked = { keys, secrets: [...secrets, ...(next === undefined ? [] : [next.replaces])] }
  const revokes = keys.length + revoked.secrets.length > 0
  if (revokes || (wish.kind === 'epoch' && current.serial > current.applied))
    parts.push(
      await accessRequest(
        key,
        current,
        { operators, secret: next?.digest ?? current.secret },
        revokes ? revoked : undefined,
      ),
    )
  const ofMembers = keys.includes(current.tokenKey ?? '') ? await ticketsOfMembers(session, current) : []
  const whole = parts.length === 0 ? wish : { ...wish, attached: parts.map(({ signed }) => decoded(signed)!) }
  const beside = { ...(next && { secret: next.secret }), tickets: [...tickets, ...ofMembers] }
  const site = await withNewToken(session, next, () => submitUntilApplied(session, shown, whole, beside))
  const read = (): Promise<AccessResource> => session.call('GET /v1/access')
  if (revokes) await session.poll(read, ({ applied }) => applied > current.serial, appliedWithinMs)
  if (next !== undefined) session.emit({ type: 'token-rotated', token: next.token })
  return { site, token: next?.token }
}

/** The settings to build on. A new epoch drops pending requests: one that this key has signed is repeated, and no other. */
async function accessAfter(session: Session, { kind }: Wish): Promise<AccessResource> {
  const reported = await session.call('GET /v1/access')
  if (kind === 'heal') return reported
  const current = { ...reported, epoch: reported.epoch + 1 }
  const { inForce, pending: _, ...others } = current
  if (inForce === undefined || (await ownPending(await session.key(), current)) !== undefined) return current
  return { ...others, unblocked: [], ...inForce, serial: current.applied }
}

/** They hold even if they cost a quorum. */
async function banRequests(
  session: Session,
  current: AccessResource,
  { bans }: Revocations,
): Promise<SignedRequestBody[]> {
  const entries = [...bans]
  const requests: SignedRequestBody[] = []
  for (let at = 0; at < entries.length; at += bannedAtOnceMax) {
    const some = Object.fromEntries(entries.slice(at, at + bannedAtOnceMax))
    requests.push(await banRequest(await session.key(), current, some, true))
  }
  return requests
}
