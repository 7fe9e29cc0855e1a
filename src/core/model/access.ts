import type { Crypto } from './crypto.ts'
import type { Hash, NodeId, Signature } from './ids.ts'
import type { MemberRecord } from './member.ts'

// Who belongs to a cluster. From level 2 on, every plan says it.

/**
 * Who comes into a cluster: everybody with the token; only whom the operator lets in by name; or also who has a voucher
 * of the operator.
 */
export type Admission = 'open' | 'approve' | 'voucher'

/** The operator's leave for a number of machines. Whoever has its private key can make passes with it. */
export interface Voucher {
  /** Its public key, in hex. */
  readonly key: string
  readonly machines: number
  /** Seconds since 1970. Only those who propose a plan look at it: the judge has no clock. */
  readonly until: number
  /** When it was signed, in milliseconds since 1970. */
  readonly serial: number
  readonly signature: Signature
}

/** Leave for one machine to come in. It names the machine, so that nobody else can use it. */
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
  /** Public keys that may sign orders, in hex, sorted. Empty: the network has no operator. */
  readonly operators: readonly string[]
  /** Digest of the secret that opens the network's door; empty: the one of its founding. */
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

/** Who may come in, as a plan says it. */
export interface Access extends AccessSettings {
  /** Serial of the last order about these settings. */
  readonly serial: number
  /** Nodes that never come in again, sorted. */
  readonly banned: readonly NodeId[]
  /** Vouchers by which machines came in, and how many did, sorted by key. */
  readonly vouchers: readonly { readonly voucher: Voucher; readonly used: number }[]
  /** The highest serial of all passes that let somebody in. */
  readonly newestPass: number
}

/** The access of a cluster that has just been founded. */
export function firstAccess(operatorKey: string, admission: Admission): Access {
  const operators = operatorKey === 'none' ? [] : [operatorKey]
  return { serial: 0, admission, operators, secret: '', banned: [], vouchers: [], newestPass: 0 }
}

const implied = new WeakMap<object, Access>()

/** The access under a plan. One of level 1 lets everybody in. The same object for the same body. */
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

/** A machine's pass, with the voucher that it was made of, if it was. */
export interface PresentedTicket {
  readonly pass: JoinTicket
  readonly voucher: Voucher | undefined
}

/** By whom passes must be signed to count. */
export interface PassRule extends Pick<AccessSettings, 'admission' | 'operators'> {
  readonly networkId: Hash
}

/** Whether a pass was signed by an operator or, where vouchers count, with a voucher that an operator signed. */
export function isGenuineTicket({ pass, voucher }: PresentedTicket, rule: PassRule, crypto: Crypto): boolean {
  const { networkId, operators, admission } = rule
  const isOrder = operators.includes(pass.signer)
  const isVouched = admission === 'voucher' && voucher?.key === pass.signer && voucher.serial === pass.serial
  if (!isOrder && !isVouched) return false
  const claim = admitClaim(networkId, pass)
  if (!crypto.verifyOperator(pass.signer, 'muster/order/1', claim, pass.signature)) return false
  if (isOrder || voucher === undefined) return isOrder
  const grant = voucherClaim(networkId, voucher)
  return operators.some((key) => crypto.verifyOperator(key, 'muster/order/1', grant, voucher.signature))
}

// A machine shows its pass in its record, under two keys of `specKeys`: every release reads these and passes them on.

/** Keys of `specKeys` that are no digests of settings. */
export const shownKeys: readonly string[] = ['pass', 'voucher', 'secret', 'rollout', 'check', 'image']

const passForm = /^(\d{1,16})\.([0-9a-f]{64})\.([0-9a-f]{2,128})$/
const voucherForm = /^(\d{1,4})\.(\d{1,12})\.(\d{1,16})\.([0-9a-f]{64})\.([0-9a-f]{2,128})$/

/** The pass as texts for `specKeys`. */
export function writeTicket({ pass, voucher }: PresentedTicket): Readonly<Record<string, string>> {
  const { serial, signer, signature } = pass
  const texts = { pass: [serial, signer, hexOf(signature)].join('.') }
  if (voucher === undefined) return texts
  const { machines, until, key } = voucher
  return { ...texts, voucher: [machines, until, voucher.serial, key, hexOf(voucher.signature)].join('.') }
}

const read = new WeakMap<object, PresentedTicket | undefined>()

/** The pass that a machine shows in its record; undefined if there is none. It may be a false one. */
export function presentedTicket({
  nodeId,
  specKeys,
}: Pick<MemberRecord, 'nodeId' | 'specKeys'>): PresentedTicket | undefined {
  if (!read.has(specKeys)) read.set(specKeys, readPass(nodeId, specKeys))
  return read.get(specKeys)
}

function readPass(nodeId: NodeId, specKeys: MemberRecord['specKeys']): PresentedTicket | undefined {
  const [, serial, signer, signature] = passForm.exec(specKeys['pass'] ?? '') ?? []
  if (serial === undefined || signer === undefined || signature === undefined) return undefined
  const pass = { nodeId, serial: Number(serial), signer, signature: bytesOf(signature) }
  const [, machines, until, signedAt, key, grant] = voucherForm.exec(specKeys['voucher'] ?? '') ?? []
  if (key === undefined || grant === undefined) return { pass, voucher: undefined }
  return {
    pass,
    voucher: {
      key,
      machines: Number(machines),
      until: Number(until),
      serial: Number(signedAt),
      signature: bytesOf(grant),
    },
  }
}

/** Bytes as lower-case hexadecimal text. */
export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
}

function bytesOf(hex: string): Uint8Array {
  return Uint8Array.from(hex.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))
}
