import type { Hash, NodeId, Signature } from './ids.ts'

/** What may be signed or digested: plain data that has one canonical encoding. */
export type Encodable =
  | null
  | boolean
  | number
  | string
  | Uint8Array
  | readonly Encodable[]
  | { readonly [key: string]: Encodable }

/** What a signature is for. A signature with one label is invalid under any other. */
export type SigningLabel =
  | 'muster/record/1'
  | 'muster/vote/1'
  | 'muster/statement/1'
  | 'muster/order/1'
  | 'muster/admission/1'
  | 'muster/backup/1'
  | 'muster/release/1'
  | 'muster/app-release/1'
  | 'muster/app-request/1'
  | 'muster/site/1'
  | 'muster/site-secrets/1'
  | 'muster/connect/1'
  | 'muster/erase/1'
  | 'muster/netboot/1'
  | 'muster/recovery-key/1'
  | 'muster/volume-catalog/1'
  | 'muster/volume-command/1'

/**
 * Port: signatures and digests over *values*, not bytes: the real one encodes them as canonical CBOR, a simulator can
 * use unforgeable tagged objects. Synchronous: the core has no promises.
 */
export interface Crypto {
  /** Digest of a value; the label keeps uses apart. */
  digest(label: string, value: object): Hash
  /** Signs with this node's identity key. */
  sign(label: SigningLabel, value: object): Signature
  /** Whether `signer`'s key made this signature. The key is part of the node id. */
  verify(signer: NodeId, label: SigningLabel, value: object, signature: Signature): boolean
  /** Whether the operator's key (hex) made this signature. */
  verifyOperator(operatorKey: string, label: SigningLabel, value: object, signature: Signature): boolean
}

/** Whether one of a site's operator keys has signed a request that does not go through the plan. */
export function isOperatorRequest(
  site: { readonly operators: readonly string[]; readonly crypto: Pick<Crypto, 'verifyOperator'> },
  label: SigningLabel,
  request: object,
  { signer, signature }: { readonly signer: string; readonly signature: Signature },
): boolean {
  return site.operators.includes(signer) && site.crypto.verifyOperator(signer, label, request, signature)
}
