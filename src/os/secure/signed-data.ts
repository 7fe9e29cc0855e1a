import { createHash, type KeyObject, sign, verify, X509Certificate } from 'node:crypto'
import type { DerValue } from './der.ts'
import { childAt, childrenOf, der, objectId, readDer, sequence, tags } from './der.ts'

// PKCS #7's SignedData (RFC 2315), with RSA and SHA-256. It holds no time, so the same input gives the same bytes.

/** A private key with its certificate. */
export interface Signer {
  readonly key: KeyObject
  readonly certificate: X509Certificate
}

const algorithm = (id: string): Buffer => sequence(objectId(id), Buffer.from([5, 0]))
export const sha256Algorithm: Buffer = algorithm('2.16.840.1.101.3.4.2.1')
const rsaAlgorithm = algorithm('1.2.840.113549.1.1.1')
const contentTypeId = objectId('1.2.840.113549.1.9.3')
const messageDigestId = objectId('1.2.840.113549.1.9.4')
const version = der(tags.integer, Buffer.from([1]))

export function sha256(...parts: readonly Uint8Array[]): Buffer {
  return parts.reduce((hash, part) => hash.update(part), createHash('sha256')).digest()
}

/** A signature of bytes that it does not contain. */
export function signDetached(bytes: Uint8Array, signer: Signer): Buffer {
  const content = sequence(objectId('1.2.840.113549.1.7.1'))
  return signedData(content, signer, [], sign('sha256', bytes, signer.key))
}

/** A signature that contains a value of this type. */
export function signEnclosed(type: Buffer, value: Buffer, signer: Signer): Buffer {
  const attributes = [
    sequence(contentTypeId, der(tags.set, type)),
    sequence(messageDigestId, der(tags.set, der(tags.octets, sha256(readDer(value).content)))),
  ]
  const signature = sign('sha256', der(tags.set, ...attributes), signer.key)
  return signedData(sequence(type, der(tags.context, value)), signer, attributes, signature)
}

function signedData(
  content: Buffer,
  { certificate }: Signer,
  attributes: readonly Buffer[],
  signature: Buffer,
): Buffer {
  const signerInfo = sequence(
    version,
    issuerAndSerial(certificate),
    sha256Algorithm,
    ...(attributes.length === 0 ? [] : [der(tags.context, ...attributes)]),
    rsaAlgorithm,
    der(tags.octets, signature),
  )
  const certificates = der(tags.context, certificate.raw)
  return sequence(version, der(tags.set, sha256Algorithm), content, certificates, der(tags.set, signerInfo))
}

function issuerAndSerial(certificate: X509Certificate): Buffer {
  const fields = childrenOf(childAt(readDer(certificate.raw), 0)).filter(({ tag }) => tag !== tags.context)
  return sequence(fields[2]!.bytes, fields[0]!.bytes)
}

/** The certificate that a signature names as its signer. Throws if it is malformed. */
export function namedSigner(signed: DerValue): X509Certificate {
  const name = childAt(signed, -1, 0, 1).bytes
  const found = childrenOf(childAt(signed, 3))
    .map(({ bytes }) => new X509Certificate(bytes))
    .find((certificate) => issuerAndSerial(certificate).equals(name))
  if (found === undefined) throw new RangeError("the signer's certificate is missing")
  return found
}

/** The value inside a signature; undefined if `namedSigner` has not signed it. Throws if it is malformed. */
export function enclosedValue(signed: DerValue): DerValue | undefined {
  const value = childAt(signed, 2, 1, 0)
  const signerInfo = childAt(signed, -1, 0)
  const attributes = childAt(signerInfo, 3)
  const digest = childrenOf(attributes).find((each) => childAt(each, 0).bytes.equals(messageDigestId))
  if (digest === undefined || !childAt(digest, 1, 0).content.equals(sha256(value.content))) return undefined
  const signature = childrenOf(signerInfo).find(({ tag }) => tag === tags.octets)?.content ?? Buffer.alloc(0)
  const { publicKey } = namedSigner(signed)
  return verify('sha256', der(tags.set, attributes.content), publicKey, signature) ? value : undefined
}
