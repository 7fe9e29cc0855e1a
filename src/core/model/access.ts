import { fromHex, hex } from './bytes.ts'
import type { Crypto } from './crypto.ts'
import type { Hash, NodeId, Signature } from './ids.ts'
import type { MemberRecord } from './member.ts'

// Who belongs to a cluster. From level 2 on, every plan says it.

/** Who may join: any machine with the token; only those that the operator admits; or also those with a voucher. */
export type Admission = 'open' | 'approve' | 'voucher'

/** A signed permission for up to N machines to join. Its private key signs their join tickets. */
export interface Voucher {
  /** Its public key, in hex. */
  readonly key: string
  readonly machines: number
  /** Seconds since 1970. Only the proposer of a plan checks it: the judge has no clock. */
  readonly until: number
  /** When it was signed, in milliseconds since 1970. */
  readonly serial: number
  readonly signature: Signature
}

/** A signed permission for one machine to join. It names the machine, so no other can use it. */
export interface JoinTicket {
  readonly nodeId: NodeId
  /** When the operator signed it or its voucher. A machine that was retired needs a newer one. */
  readonly serial: number
  /** Public key of the operator or of a voucher, in hex. */
  readonly signer: string
  readonly signature: Signature
}

/** What the operator decides about access as a whole. */
export interface AccessSettings {
  readonly admission: Admission
  /** Operator keys, in hex, sorted. Empty: the network has no operator. */
  readonly operators: readonly string[]
  /** Digest of the current network secret; empty if it was never rotated. */
  readonly secret: Hash | ''
  /** Banned nodes whose addresses may reach k3s again, sorted. Left out if there are none. From level 3 on. */
  readonly unblocked?: readonly NodeId[]
}

/** The access settings alone, of a plan or a request. */
export function accessSettingsOf({
  admission,
  operators,
  secret,
  unblocked = [],
}: AccessSettings): AccessSettings {
  return { admission, operators, secret, ...(unblocked.length === 0 ? {} : { unblocked }) }
}

/** Operator keys that were removed, and the digests of network secrets that were rotated away. */
export interface Revoked {
  readonly keys: readonly string[]
  readonly secrets: readonly Hash[]
}

/** Who may join, as a plan says it. */
export interface Access extends AccessSettings {
  /** Serial of the last request about these settings. */
  readonly serial: number
  /** Nodes that never rejoin, sorted. */
  readonly banned: readonly NodeId[]
  /** Vouchers by which machines joined, and how many did, sorted by key. */
  readonly vouchers: readonly { readonly voucher: Voucher; readonly used: number }[]
  /** The highest serial of all join tickets that were used. */
  readonly newestPass: number
}

/** The access of a cluster that has just been bootstrapped. */
export function firstAccess(operatorKey: string, admission: Admission): Access {
  const operators = operatorKey === 'none' ? [] : [operatorKey]
  return { serial: 0, admission, operators, secret: '', banned: [], vouchers: [], newestPass: 0 }
}

const implied = new WeakMap<object, Access>()

/** The access settings of a plan; at level 1, admission is open. The same object for the same body. */
export function accessOf(body: { readonly access?: Access; readonly operatorKey: string }): Access {
  if (body.access !== undefined) return body.access
  let access = implied.get(body)
  if (access === undefined) implied.set(body, (access = firstAccess(body.operatorKey, 'open')))
  return access
}

/** What the operator, or a voucher's key, signs to let a machine in. */
export function admitClaim(
  networkId: Hash,
  { nodeId, serial }: Pick<JoinTicket, 'nodeId' | 'serial'>,
): object {
  return { kind: 'admit', networkId, subject: nodeId, serial }
}

/** What the operator signs to make a voucher. */
export function voucherClaim(networkId: Hash, voucher: Omit<Voucher, 'signature'>): object {
  const { key, machines, until, serial } = voucher
  return { kind: 'voucher', networkId, key, machines, until, serial }
}

/** A machine's join ticket, with the voucher that it was made from, if any. */
export interface PresentedTicket {
  readonly pass: JoinTicket
  readonly voucher: Voucher | undefined
}

/** Who must have signed a join ticket for it to be valid. */
export interface TicketRule extends Pick<AccessSettings, 'admission' | 'operators'> {
  readonly networkId: Hash
}

/** Whether a join ticket was signed by an operator or, where vouchers count, with a voucher that an operator signed. */
export function isGenuineTicket(
  { pass, voucher }: PresentedTicket,
  rule: TicketRule,
  crypto: Crypto,
): boolean {
  const { networkId, operators, admission } = rule
  const isByOperator = operators.includes(pass.signer)
  const isVouched = admission === 'voucher' && voucher?.key === pass.signer && voucher.serial === pass.serial
  if (!isByOperator && !isVouched) return false
  const claim = admitClaim(networkId, pass)
  if (!crypto.verifyOperator(pass.signer, 'muster/order/1', claim, pass.signature)) return false
  if (isByOperator || voucher === undefined) return isByOperator
  const grant = voucherClaim(networkId, voucher)
  return operators.some((key) => crypto.verifyOperator(key, 'muster/order/1', grant, voucher.signature))
}

// A machine shows its join ticket in its record, under two keys of `specKeys`: every release reads these and passes them on.

/** Keys of `specKeys` that are no digests of settings. */
export const shownKeys: readonly string[] = [
  'pass',
  'channel',
  'tag',
  'choice',
  'voucher',
  'secret',
  'rollout',
  'check',
  'image',
  'database',
  'apart',
  'role',
  'paths',
  'stretch',
  'unreached',
  'network',
  'disk',
  'box',
  'serial',
  'rules',
]

const ticketForm = /^(\d{1,16})\.([0-9a-f]{64})\.([0-9a-f]{2,128})$/
const voucherForm = /^(\d{1,4})\.(\d{1,12})\.(\d{1,16})\.([0-9a-f]{64})\.([0-9a-f]{2,128})$/

/** The pass as texts for `specKeys`. */
export function writeTicket({ pass, voucher }: PresentedTicket): Readonly<Record<string, string>> {
  const { serial, signer, signature } = pass
  const texts = { pass: [serial, signer, hex(signature)].join('.') }
  if (voucher === undefined) return texts
  const { machines, until, key } = voucher
  return { ...texts, voucher: [machines, until, voucher.serial, key, hex(voucher.signature)].join('.') }
}

const read = new WeakMap<object, PresentedTicket | undefined>()

/** The join ticket in a record; undefined if there is none. It is not verified. */
export function presentedTicket({
  nodeId,
  specKeys,
}: Pick<MemberRecord, 'nodeId' | 'specKeys'>): PresentedTicket | undefined {
  if (!read.has(specKeys)) read.set(specKeys, readTicket(nodeId, specKeys))
  return read.get(specKeys)
}

function readTicket(nodeId: NodeId, specKeys: MemberRecord['specKeys']): PresentedTicket | undefined {
  const [, serial, signer, signature] = ticketForm.exec(specKeys['pass'] ?? '') ?? []
  if (serial === undefined || signer === undefined || signature === undefined) return undefined
  const pass = { nodeId, serial: Number(serial), signer, signature: fromHex(signature) }
  const [, machines, until, signedAt, key, grant] = voucherForm.exec(specKeys['voucher'] ?? '') ?? []
  if (key === undefined || grant === undefined) return { pass, voucher: undefined }
  return {
    pass,
    voucher: {
      key,
      machines: Number(machines),
      until: Number(until),
      serial: Number(signedAt),
      signature: fromHex(grant),
    },
  }
}
