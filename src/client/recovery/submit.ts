import type { RecoveryResource, SignedRequestBody } from '../../api/resources.ts'
import type { EpochStatement, HealStatement } from '../../core/model/statement.ts'
import { hasCode, MusterError } from '../../errors/index.ts'
import { submitWithTickets } from '../admission.ts'
import { signedRequest } from '../operator.ts'
import type { Session } from '../session.ts'
import type { WaitOptions } from '../types.ts'
import { refused } from './site.ts'

/** A request applies on top of one plan alone, and is signed again if another plan comes first. */
const attemptsMax = 12
const attemptMs = 5_000

/** What the operator has confirmed. The rest of a request only names the plan that it follows. */
export type Wish =
  | Pick<EpochStatement, 'kind' | 'first' | 'lost' | 'source' | 'newKeys' | 'attached'>
  | Pick<HealStatement, 'kind' | 'drop' | 'attached'>

/** Submits a request until a plan has applied it. Throws ERR_RECOVERY_REFUSED, ERR_ORDER_REFUSED, ERR_PENDING. */
export async function submitUntilApplied(
  session: Session,
  shown: RecoveryResource,
  wish: Wish,
  { tickets = [], ...beside }: { readonly secret?: string; readonly tickets?: readonly SignedRequestBody[] },
): Promise<RecoveryResource> {
  const serial = Math.max(Date.now(), (shown.request?.serial ?? 0) + 1, shown.healSerial + 1)
  const isApplied = (site: RecoveryResource): boolean =>
    (wish.kind === 'epoch' ? site.request?.serial : site.healSerial) === serial
  const read = (): Promise<RecoveryResource> => session.call('GET /v1/recovery')
  let site = await read()
  /** The plan on top of which the node holds the request. */
  let heldOn: string | undefined
  for (let attempt = 1; !isApplied(site); attempt++) {
    if (site.history !== shown.history)
      throw refused('another restore or recovery came first', '`muster status` shows its progress.')
    if (attempt > attemptsMax) throw stillHeld()
    const { networkId, clusterId, epoch } = shown
    const { generation, hash: parentHash } = site
    const statement = { ...wish, networkId, clusterId, epoch, generation, parentHash, serial }
    const request = await signedRequest(await session.key(), { ...shown, operatorKey: 'none' }, statement)
    const refusal = await submitWithTickets(session, { ...request, ...beside }, tickets).catch(
      (error: unknown) => {
        if (!hasCode(error, 'ERR_ORDER_REFUSED')) throw error
        return error as Error
      },
    )
    site = await session.poll(read, ({ hash }) => hash !== parentHash, attemptMs)
    if (!(refusal instanceof Error)) heldOn = parentHash
    else if (site.hash === parentHash) throw heldOn === parentHash ? stillHeld(refusal) : refusal
  }
  return site
}

/**
 * Polls until `missing` returns nothing, and reports each new text. An agent or a machine that restarts meanwhile is waited
 * for. Throws ERR_TIMEOUT.
 */
export async function follow(
  session: Session,
  missing: (site: RecoveryResource) => string | undefined,
  { timeoutMs = Number.POSITIVE_INFINITY }: WaitOptions,
): Promise<RecoveryResource> {
  const giveUpAt = performance.now() + timeoutMs
  for (let last = ''; ; await session.sleep(500)) {
    const site = await session.call('GET /v1/recovery').catch((error: unknown) => {
      if (!hasCode(error, 'ERR_AGENT_UNREACHABLE', 'ERR_SSH')) throw error
    })
    const message = site === undefined ? 'waiting for the agent' : missing(site)
    if (message === undefined) return site!
    if (message !== last) session.emit({ type: 'recovering', message })
    last = message
    if (performance.now() >= giveUpAt) throw timeout(timeoutMs, message)
  }
}

function stillHeld(refusal?: Error): MusterError {
  const detail = 'The node holds the request, but the voters have not applied it'
  return new MusterError(
    'ERR_PENDING',
    {
      detail: refusal
        ? `${detail}, and it refuses another one now. ${refusal.message.replace(/\.$/, '')}`
        : detail,
      remedy:
        'It takes effect when they are back, unless the plan changes first. `muster why` lists it until then. To withdraw it, make any other change through another node.',
    },
    { cause: refusal },
  )
}

function timeout(ms: number, detail: string): MusterError {
  return new MusterError('ERR_TIMEOUT', { seconds: Math.round(ms / 1_000), detail })
}
