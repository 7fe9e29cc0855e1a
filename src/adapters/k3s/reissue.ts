import './reflect.ts'
import { createPrivateKey, randomBytes, webcrypto } from 'node:crypto'

/** As k3s makes them: valid from an hour ago, for a year. */
const backdatedMs = 3_600_000
const validMs = 365 * 24 * 3_600_000
const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const

/** They name the old key and the old CA. */
const keyIdentifiers: readonly string[] = ['2.5.29.14', '2.5.29.35']

/**
 * The same certificate with new dates, as PEM. Throws unless this CA signed it: anyone who can write a Secret must not get
 * names of their choice signed.
 * @param newKey a public key in DER, for a certificate that moves to this CA from the one that it has replaced
 */
export async function reissue(
  certificate: string,
  authority: { readonly certificate: string; readonly key: string },
  nowMs: number,
  newKey?: Uint8Array<ArrayBuffer>,
): Promise<string> {
  // Imported here, because a bundle that leaves it outside would load it before `reflect.ts`.
  const { X509Certificate, X509CertificateGenerator } = await import('@peculiar/x509')
  const old = new X509Certificate(certificate)
  const issuer = new X509Certificate(authority.certificate)
  if (newKey === undefined && !(await old.verify({ publicKey: issuer.publicKey, signatureOnly: true })))
    throw new Error('the certificate is from another CA')
  const key = createPrivateKey(authority.key).export({ format: 'der', type: 'pkcs8' })
  const made = await X509CertificateGenerator.create({
    serialNumber: `01${randomBytes(15).toString('hex')}`,
    subject: old.subjectName,
    issuer: issuer.subjectName,
    notBefore: new Date(nowMs - backdatedMs),
    notAfter: new Date(nowMs - backdatedMs + validMs),
    publicKey: newKey ?? old.publicKey,
    extensions: old.extensions.filter(({ type }) => newKey === undefined || !keyIdentifiers.includes(type)),
    signingAlgorithm: algorithm,
    signingKey: await webcrypto.subtle.importKey('pkcs8', key, algorithm, false, ['sign']),
  })
  return `${made.toString('pem').trim()}\n`
}
