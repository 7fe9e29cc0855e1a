import { digest, newSecret, tokenOf, tokenPrimitives } from '../components/keys.ts'
import { newVoucher } from '../components/vouchers.ts'
import type { AccessSettings, Revoked } from '../core/model/access.ts'
import { accessSettingsOf } from '../core/model/access.ts'
import type { NodeId } from '../core/model/ids.ts'
import type { AccessStatement, Statement } from '../core/model/statement.ts'
import { fingerprintOf } from '../core/node/pending-nodes.ts'
import { keysOf, rotated } from '../core/token/key-schedule.ts'
import { formatToken } from '../core/token/text.ts'
import type { NetworkToken } from '../core/token/token.ts'
import { revokedSecretsMax } from '../core/model/limits.ts'
import type { KeyFile } from './operator.ts'
import { signedRequest, signedSettings } from './operator.ts'
import type { AccessResource, SignedRequestBody } from '../api/resources.ts'
import type { Session } from './session.ts'
import { basesOf, decoded } from './settings-request.ts'

// Signs the requests that control who may join.

/** The fingerprint of a node, computed here: a node that reports one could attach it to any id. */
export function fingerprint(nodeId: NodeId): string {
  return fingerprintOf(nodeId, { digest })
}

/** Signs a request that admits a node. */
export function admitRequest(
  key: KeyFile,
  current: AccessResource,
  subject: NodeId,
): Promise<SignedRequestBody> {
  return signed(key, current, {
    kind: 'admit',
    networkId: current.networkId,
    subject,
    serial: Date.now(),
  })
}

/**
 * Bans nodes permanently.
 * @param addresses of each of them, as far as they are known
 * @param after as in `BanStatement`
 */
export async function banRequest(
  key: KeyFile,
  current: AccessResource,
  addresses: Readonly<Record<NodeId, readonly string[]>>,
  isForced: boolean,
  after?: number,
): Promise<SignedRequestBody> {
  const request = await signed(key, current, {
    kind: 'ban',
    ...about(current),
    subjects: Object.keys(addresses).toSorted(),
    addresses,
    ...(after !== undefined && { after }),
  })
  return isForced ? { ...request, force: true } : request
}

/** Signs a change of the admission policy, the operator keys, the secret or the blocked addresses. */
export async function accessRequest(
  key: KeyFile,
  current: AccessResource,
  change: Partial<AccessSettings>,
  revoked?: Revoked,
): Promise<SignedRequestBody> {
  const { serial, applied, operators } = current
  const settings = { kind: 'access', serial, ...accessSettingsOf(current) } as const
  return signedSettings(
    key,
    { operatorKey: operators[0] ?? 'none', operators },
    {
      kind: 'access',
      ...about(current),
      serial: serial + 1,
      ...accessSettingsOf({ ...settings, ...change }),
      ...(await revokesOf(key, current, revoked)),
    },
    { ...current, settings, isPending: serial > applied },
  )
}

/** The pending request, if this key has signed it. Of any other, only the node says that it is genuine. */
export async function ownPending(
  key: KeyFile,
  current: AccessResource,
): Promise<AccessStatement | undefined> {
  const { inForce, pending = '', serial, operators } = current
  const statement = decoded(pending)?.statement
  if (statement?.kind !== 'access') return undefined
  const { privateKeyText } = await key.open([...operators, ...(inForce?.operators ?? [])])
  const settings = { kind: 'access', serial, ...accessSettingsOf(current) } as const
  return basesOf({ ...current, settings, isPending: true }, privateKeyText) && statement
}

/** A request takes the place of the pending one, so it repeats what that revokes. */
async function revokesOf(
  key: KeyFile,
  current: AccessResource,
  own: Revoked | undefined,
): Promise<Pick<AccessStatement, 'revokes'>> {
  const all = [(await ownPending(key, current))?.revokes, own].flatMap((one) => one ?? [])
  if (all.length === 0) return {}
  const keys = [...new Set(all.flatMap((one) => one.keys))]
  return {
    revokes: { keys, secrets: [...new Set(all.flatMap((one) => one.secrets))].slice(-revokedSecretsMax) },
  }
}

/** Submits a request together with join tickets, so that an interruption cannot separate them. */
export async function submitWithTickets(
  session: Session,
  request: SignedRequestBody,
  tickets: readonly SignedRequestBody[],
): Promise<void> {
  await session.submit({
    ...request,
    ...(tickets.length > 0 && { tickets: tickets.map((one) => one.signed) }),
  })
}

/** A new secret of the network in hexadecimal, its digest, the token that has it, and the digest that it replaces. */
export interface Rotation {
  readonly secret: string
  readonly digest: string
  readonly token: string
  readonly replaces: string
}

/** Makes a new secret for the network. Throws ERR_TOKEN_*. */
export async function rotation(
  key: KeyFile,
  current: Pick<AccessResource, 'operators'>,
  token: string,
): Promise<Rotation> {
  const secret = newSecret()
  const before = tokenOf(token)
  // New nodes trust the key in their token, and only the operator keys are checked against the cluster.
  const { publicKey } = await key.open(current.operators)
  const operatorKey = current.operators.includes(before.operatorKey) ? before.operatorKey : publicKey
  return {
    secret: Buffer.from(secret).toString('hex'),
    digest: secretDigest({ secret }),
    replaces: secretDigest(before),
    token: formatToken(rotated({ ...before, operatorKey }, secret, tokenPrimitives), tokenPrimitives),
  }
}

/** Shows a new token before it is sent, so that an interruption cannot lock its owner out. */
export async function withNewToken<T>(
  session: Session,
  next: Rotation | undefined,
  send: () => Promise<T>,
): Promise<T> {
  if (next === undefined) return send()
  await session.onToken?.(next.token)
  return send().catch((error: unknown) => {
    session.warn(
      'token-rotated',
      'the new token may not have replaced the old one. Keep both: `muster token show` prints the valid one.',
    )
    throw error
  })
}

/** What plans say of a token's secret. */
export function secretDigest({ secret }: Pick<NetworkToken, 'secret'>): string {
  return digest('muster/secret/1', { secret: Buffer.from(secret).toString('hex') })
}

/** Signs a voucher for the site that has this token, or that reported these settings. Throws ERR_TOKEN_*, ERR_OPERATOR_KEY. */
export async function voucherFor(
  key: Pick<KeyFile, 'open'>,
  site: { readonly token: string } | AccessResource,
  machines: number,
  until: Date,
): Promise<string> {
  const token = 'token' in site ? tokenOf(site.token) : undefined
  const networkId =
    token === undefined ? (site as AccessResource).networkId : keysOf(token, tokenPrimitives).networkId
  const operators = token === undefined ? (site as AccessResource).operators : [token.operatorKey]
  const { privateKeyText: operator } = await key.open(operators)
  return newVoucher({ networkId, machines, until, operator })
}

function about({
  networkId,
  epoch,
  clusterId,
}: AccessResource): Pick<AccessResource, 'networkId' | 'epoch' | 'clusterId'> {
  return { networkId, epoch, clusterId }
}

function signed(
  key: KeyFile,
  { operators }: AccessResource,
  statement: Statement,
): Promise<SignedRequestBody> {
  return signedRequest(key, { operatorKey: operators[0] ?? 'none', operators }, statement)
}
