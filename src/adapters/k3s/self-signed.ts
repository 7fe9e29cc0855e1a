import './reflect.ts'
import { createPrivateKey, randomBytes, webcrypto } from 'node:crypto'

/**
 * Certificates are valid from this date on, whatever the clock says: if it is fast and then corrected, they would not be
 * valid yet, and nothing could replace them. (What k3s signs under a fast clock is replaced: see `date-repair.ts`.)
 */
const validFrom = Date.UTC(2026, 0, 1)
/** A clock that stands before that date is slow. Others may be a day slower. */
const backdatedMs = 24 * 3_600_000
/** Fifty years, where those of k3s last ten: a site must outlive neither its CA nor a clock that is years ahead. */
const validMs = 50 * 365.25 * 24 * 3_600_000
const keyAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const

/** Creates a P-256 key and a CA certificate for it, both PEM. */
export async function selfSigned(
  subject: string,
  now: Date,
): Promise<{ readonly certificate: string; readonly key: string }> {
  // Imported here, because a bundle that leaves it outside would load it before `reflect.ts`.
  const {
    BasicConstraintsExtension,
    KeyUsageFlags,
    KeyUsagesExtension,
    SubjectKeyIdentifierExtension,
    X509CertificateGenerator,
  } = await import('@peculiar/x509')
  const keys = await webcrypto.subtle.generateKey(keyAlgorithm, true, ['sign', 'verify'])
  const certificate = await X509CertificateGenerator.createSelfSigned({
    serialNumber: `00${randomBytes(15).toString('hex')}`,
    name: `CN=${subject}@${Math.floor(now.getTime() / 1_000)}`,
    notBefore: new Date(Math.min(validFrom, now.getTime() - backdatedMs)),
    notAfter: new Date(Math.max(validFrom, now.getTime()) + validMs),
    signingAlgorithm: keyAlgorithm,
    keys,
    extensions: [
      new BasicConstraintsExtension(true, undefined, true),
      new KeyUsagesExtension(
        KeyUsageFlags.digitalSignature | KeyUsageFlags.keyEncipherment | KeyUsageFlags.keyCertSign,
        true,
      ),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  const exported = Buffer.from(await webcrypto.subtle.exportKey('pkcs8', keys.privateKey))
  const key = createPrivateKey({ key: exported, format: 'der', type: 'pkcs8' })
  return {
    certificate: `${certificate.toString('pem').trim()}\n`,
    key: key.export({ format: 'pem', type: 'sec1' }).toString(),
  }
}
