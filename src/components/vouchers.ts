import { generateSeed } from '../adapters/crypto/identity.ts'
import { operatorKeyFromSeed, signRequest } from '../adapters/crypto/operator-key.ts'
import { isSignedByOperator, tokenPrimitives } from '../adapters/crypto.ts'
import { admitClaim, voucherClaim, writeTicket } from '../core/model/access.ts'
import type { Hash, NodeId } from '../core/model/ids.ts'
import type { SecretVoucher } from '../core/token/voucher.ts'
import { formatVoucher, parseVoucher } from '../core/token/voucher.ts'
import { MusterError } from '../errors/index.ts'

/** The terms of a new voucher. */
export interface VoucherTerms {
  readonly networkId: Hash
  readonly machines: number
  /** When it expires. */
  readonly until: Date
  /** Private text of the operator's key. */
  readonly operator: string
}

/** Makes a voucher for the files of a site. */
export function newVoucher({ networkId, machines, until, operator }: VoucherTerms): string {
  const seed = generateSeed()
  const claim = {
    key: operatorKeyFromSeed(seed).publicKey,
    machines,
    until: Math.floor(until.getTime() / 1_000),
    serial: Date.now(),
  }
  const { signature } = signRequest(operator, voucherClaim(networkId, claim))
  return formatVoucher({ ...claim, seed, signature }, tokenPrimitives)
}

/** Terms in place of a voucher of another key, or for too few machines; undefined if it will do, or is none. */
export function renewedTerms(
  text: string,
  networkId: Hash,
  operator: string,
  expected: number,
): VoucherTerms | undefined {
  const parsed = parseVoucher(text, tokenPrimitives)
  if (typeof parsed === 'string') return undefined
  const claim = voucherClaim(networkId, { ...parsed, key: operatorKeyFromSeed(parsed.seed).publicKey })
  // Ed25519 is deterministic.
  const isOwn = Buffer.compare(signRequest(operator, claim).signature, parsed.signature) === 0
  const machines = Math.max(parsed.machines, expected)
  if (isOwn && machines === parsed.machines) return undefined
  return { networkId, operator, machines, until: new Date(parsed.until * 1_000) }
}

/** Whether this operator key has signed a voucher for this network. */
export function isVoucherOf(voucher: SecretVoucher, networkId: Hash, operatorKey: string): boolean {
  const claim = voucherClaim(networkId, { ...voucher, key: operatorKeyFromSeed(voucher.seed).publicKey })
  return isSignedByOperator(operatorKey, 'muster/order/1', claim, voucher.signature)
}

/** The join ticket that a node derives from its voucher, valid for this node only. Throws ERR_VOUCHER. */
export function joinTicketOfVoucher(
  text: string,
  networkId: Hash,
  nodeId: NodeId,
): Readonly<Record<string, string>> {
  const parsed = parseVoucher(text, tokenPrimitives)
  if (typeof parsed === 'string') throw new MusterError('ERR_VOUCHER', { detail: parsed })
  const { seed, ...voucher } = parsed
  const { publicKey, privateKeyText } = operatorKeyFromSeed(seed)
  const { serial } = voucher
  const { signature } = signRequest(privateKeyText, admitClaim(networkId, { nodeId, serial }))
  return writeTicket({
    pass: { nodeId, serial, signer: publicKey, signature },
    voucher: { ...voucher, key: publicKey },
  })
}
