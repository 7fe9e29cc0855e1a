import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { savedText } from './saved-text.ts'

// Keys and certificates pass through editors and CI secrets, which indent, quote or encode them, and replace their line
// breaks. OpenSSL reads none of that.

const block = /BEGIN\s([A-Z\d\s]+)\p{Dash}+(\P{Dash}+)\p{Dash}+END\s/gu

/** Each PEM block of a text, as OpenSSL writes it. */
export function pemBlocks(text: string): readonly string[] {
  return [...text.matchAll(block)].map(([, words = '', body = '']) => {
    const label = words.replaceAll(/\s+/g, ' ')
    const lines = body.replaceAll(/\\+[nr]|[^A-Za-z\d+/=]/g, '').replaceAll(/.{1,64}/g, '$&\n')
    return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`
  })
}

/** The PEM blocks of a file, which may be encoded in base64 as a whole. Empty if it has none. */
export function pemIn(bytes: Uint8Array): string {
  const { text } = savedText(bytes)
  return pemBlocks(text).join('') || pemBlocks(savedText(Buffer.from(text, 'base64')).text).join('')
}

/** The bytes of a file in DER, or in base64 without the lines around it. */
function derIn(bytes: Uint8Array): Buffer {
  const sequenceTag = 0x30
  return bytes[0] === sequenceTag ? Buffer.from(bytes) : Buffer.from(savedText(bytes).text, 'base64')
}

/** The first certificate of a file. */
export function certificateIn(bytes: Uint8Array): X509Certificate {
  try {
    return new X509Certificate(pemIn(bytes) || derIn(bytes))
  } catch (error) {
    throw new Error('it is not a certificate in PEM or DER', { cause: error })
  }
}

/** A file of certificates or a key as TLS needs it. What is neither stays as it is, for TLS to report. */
export function tlsText(bytes: Uint8Array): string {
  try {
    return pemIn(bytes) || certificateIn(bytes).toString()
  } catch {
    return savedText(bytes).text
  }
}

const keyFaults: readonly (readonly [RegExp, string])[] = [
  [/ENCRYPTED (SIGSTORE|COSIGN)/, "it is in cosign's own format"],
  [/ENCRYPTED/, 'it has a passphrase: decrypt it with `openssl pkey -in FILE`'],
  [/OPENSSH|PuTTY|^ssh-/, 'it is an SSH key'],
  [/PRIVATE KEY/, 'it is truncated or damaged'],
  [/PUBLIC KEY|CERTIFICATE/, 'it is a public key or a certificate, not the private key'],
  [/muster-operator/, 'it is an operator key'],
  [
    /^\s*(\$.*|\*+|\[MASKED\])?\s*$/,
    'it is empty or a placeholder, as when a CI secret is not available to the job',
  ],
  [/^\/\S+\s*$/, 'it contains a path, as a CI variable of the type File does: pass that path instead'],
]

/** The private key of a file. An error says what the file has instead, and never quotes it. */
export function privateKeyIn(bytes: Uint8Array): KeyObject {
  const pem = pemIn(bytes)
  try {
    return createPrivateKey(pem || { key: derIn(bytes), format: 'der', type: 'pkcs8' })
  } catch (error) {
    const { text, remark } = savedText(bytes)
    const fault = remark?.message ?? keyFaults.find(([pattern]) => pattern.test(pem || text))?.[1]
    throw new Error(fault ?? 'it is not a private key in PEM', { cause: error })
  }
}
