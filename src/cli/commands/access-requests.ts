import { setTimeout as sleep } from 'node:timers/promises'
import type { KeyFile } from '../../agent/api/operator.ts'
import type {
  AccessResource,
  MemberList,
  SignedRequestBody,
  SignedRequestResource,
} from '../../api/resources.ts'
import type { AccessSettings } from '../../core/model/access.ts'
import { sameData } from '../../core/model/same-data.ts'
import { MusterError } from '../../errors/index.ts'
import { ask, requireOperator, socketOf } from '../agent-access.ts'
import { agentFlags, type Flag, type Invocation } from '../command.ts'
import { requireOperatorKey, signingFlags } from '../operator-key.ts'
import { confirm, showNodes } from '../review.ts'
import { noMajorityText } from './no-majority.ts'

// The steps that the commands about access share: read the settings, sign, send, and see what became of the request.

export const orderFlags: Readonly<Record<string, Flag>> = { ...signingFlags, ...agentFlags }

/** How long to wait until the voters have applied a request, and how often the agent is asked. */
const [appliedWithinMs, pollIntervalMs] = [10_000, 250]

/** The operator's key, and who may come in now. Throws ERR_USAGE, ERR_NO_OPERATOR. */
export async function begin(invocation: Invocation): Promise<{ key: KeyFile; present: AccessResource }> {
  const key = await requireOperatorKey(invocation)
  const present = await ask<AccessResource>(invocation, '/v1/access')
  const [operatorKey = 'none'] = present.operators
  requireOperator({ operatorKey })
  return { key, present }
}

/** Whether new machines trust this key. Until they have a plan, they know only the one in their token. */
export async function isTokenKey(key: KeyFile, { operators, tokenKey }: AccessResource): Promise<boolean> {
  return tokenKey === undefined || (await key.open(operators)).publicKey === tokenKey
}

/** Signs a pass for each member: newcomers follow only machines that the operator let in. */
export async function admitMembers(invocation: Invocation, present: AccessResource): Promise<void> {
  const { admitRequest } = await import('../../agent/api/admission.ts')
  const key = await requireOperatorKey(invocation)
  const { items } = await ask<MemberList>(invocation, '/v1/members')
  const members = items.filter(
    ({ nodeId, role }) => role !== '' && !present.banned.some((one) => one.nodeId === nodeId),
  )
  if (
    await showNodes(
      invocation,
      'The request admits the nodes of the cluster, as this node reports them:',
      members.map(({ nodeId, name, role }) => ({ nodeId, name: `${name} (${role})` })),
    )
  )
    await confirm(invocation)
  for (const { nodeId } of members) await post(invocation, await admitRequest(key, present, nodeId))
}

export async function post(invocation: Invocation, body: SignedRequestBody): Promise<SignedRequestResource> {
  const { callAgent } = await import('../../api/call.ts')
  const { signal } = invocation
  return callAgent<SignedRequestResource>(socketOf(invocation), 'POST', '/v1/order', body, { signal })
}

/** A change of the access settings, and what to print once it is in force. */
export interface AccessEdit {
  readonly settings: Partial<AccessSettings>
  /** The new secret whose digest `settings` has, in hexadecimal. */
  readonly secret?: string
  readonly done: string
}

/** Signs and sends a change, and waits a moment for its plan. Throws ERR_ORDER_REFUSED if another request displaced it. */
export async function changeAccess(
  invocation: Invocation,
  key: KeyFile,
  present: AccessResource,
  { settings, secret, done }: AccessEdit,
): Promise<void> {
  const { accessRequest } = await import('../../agent/api/admission.ts')
  const request = await accessRequest(key, present, settings)
  await post(invocation, secret === undefined ? request : { ...request, secret })
  const after = await poll(invocation, ({ applied }) => applied > present.serial)
  const isIn = (reported: AccessSettings | undefined): boolean =>
    Object.entries(settings).every(([name, value]) =>
      sameData(reported?.[name as keyof AccessSettings], value),
    )
  // Of two requests with one serial, the voters apply one.
  if (after !== undefined && !isIn(after) && !isIn(after.inForce))
    throw new MusterError('ERR_ORDER_REFUSED', {
      detail: 'another change came first, and this one was not made: try again',
    })
  const pending = 'the voters have the request: it counts from their next plan on'
  invocation.terminal.stderr.write(
    `${after === undefined ? ((await noMajorityText(invocation)) ?? pending) : done}\n`,
  )
}

/** The first answer of the agent for which `isDone` is true; undefined if none comes soon. */
export async function poll(
  invocation: Invocation,
  isDone: (access: AccessResource) => boolean,
): Promise<AccessResource | undefined> {
  const giveUpAt = performance.now() + appliedWithinMs
  while (performance.now() < giveUpAt && !invocation.signal.aborted) {
    const access = await ask<AccessResource>(invocation, '/v1/access')
    if (isDone(access)) return access
    await sleep(pollIntervalMs, undefined, { signal: invocation.signal }).catch(() => undefined)
  }
  return undefined
}
