import { callRoute } from '../api/call.ts'
import { netbootLimits } from '../api/netboot-limits.ts'
import type { NetbootResource, NetbootTerms } from '../api/netboot-resources.ts'
import { signRequest } from '../components/keys.ts'
import { usage } from '../errors/index.ts'
import { createVoucher } from './access.ts'
import type { Session } from './session.ts'
import { requireOperator } from './session.ts'
import type { NetbootOptions } from './types.ts'
import { requireLevel } from './site-level.ts'

/** A machine that boots at the end of a window has this long to install and join. */
const installMs = 3_600_000

/** The node verifies its boot entries first. */
const openTimeoutMs = 300_000

/** Throws ERR_USAGE. */
export function netbootTerms({ machines, durationMs, macs = [] }: NetbootOptions): NetbootTerms {
  const seconds = Math.ceil(durationMs / 1_000)
  if (!Number.isInteger(machines) || machines < 1 || machines > netbootLimits.machines)
    throw usage(`a window is for 1 to ${netbootLimits.machines} machines`)
  if (!(seconds >= 1 && seconds <= netbootLimits.seconds))
    throw usage('a window lasts from a second to seven days')
  return { machines, seconds, macs: macs.map(normalMac) }
}

/** Labels and switches also write them with dashes, dots or nothing. */
function normalMac(text: string): string {
  const digits = text.trim().toLowerCase().replaceAll(/[:.-]/g, '')
  if (!/^[\da-f]{12}$/.test(digits)) throw usage(`'${text}' is not a MAC address such as 52:54:00:12:34:56`)
  return digits.replaceAll(/..(?!$)/g, '$&:')
}

export function netbootStatus(session: Session): Promise<NetbootResource> {
  return session.call('GET /v1/netboot')
}

export async function openNetboot(session: Session, options: NetbootOptions): Promise<NetbootResource> {
  const terms = netbootTerms(options)
  const key = await session.key()
  const { networkId, nodeId, nonce } = await netbootStatus(session)
  const access = await session.call('GET /v1/access')
  requireOperator(access)
  requireLevel(access)
  const { privateKeyText } = await key.open(access.operators)
  const { signer, signature } = signRequest(
    privateKeyText,
    { networkId, nodeId, nonce, terms },
    'muster/netboot/1',
  )
  const until = new Date(Date.now() + options.durationMs + installMs)
  const voucher =
    access.admission === 'voucher' ? await createVoucher(session, { machines: terms.machines, until }) : ''
  const request = {
    terms,
    interface: options.interface ?? '',
    voucher,
    signer,
    signature: Buffer.from(signature).toString('hex'),
  }
  return callRoute(session.socket, 'POST /v1/netboot/open', request, {
    signal: session.signal,
    timeoutMs: openTimeoutMs,
  })
}
