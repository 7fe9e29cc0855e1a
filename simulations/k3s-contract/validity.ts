import { sign, X509Certificate } from 'node:crypto'

const hourMs = 3_600_000
const yearMs = 365 * 24 * hourMs
/** k3s renews what ends sooner (pkg/daemons/config CertificateRenewDays). */
const renewMs = 120 * 24 * hourMs

/** Whether k3s keeps this leaf. It does not ask whether the leaf has begun (k3s pkg/daemons/control/deps). */
export function isKept(certificate: string | undefined, ca: string, hosts: readonly string[]): boolean {
  if (certificate === undefined) return false
  const leaf = new X509Certificate(certificate)
  const names = new Set(namesOf(certificate))
  const hasName = (host: string): boolean =>
    names.has(host) || (host.includes(':') && leaf.checkIP(host) !== undefined)
  return (
    leaf.validToDate.getTime() - Date.now() > renewMs &&
    leaf.verify(new X509Certificate(ca).publicKey) &&
    hosts.every(hasName)
  )
}

/** The host names and addresses of a certificate. */
export function namesOf(certificate: string): readonly string[] {
  const entries = new X509Certificate(certificate).subjectAltName?.split(', ') ?? []
  return entries.map((entry) => entry.slice(entry.indexOf(':') + 1))
}

/**
 * Gives a leaf the dates of k3s: a year, from an hour ago or from the start of its CA. OpenSSL before 3.4 has no option
 * for the start, so the dates are replaced and the leaf is signed again.
 * @param forAnyClock as long as the CA instead, for etcd: a Go program reads the real clock, whatever the host's is
 */
export function withDates(certificate: string, ca: string, caKey: string, forAnyClock: boolean): string {
  const { validFromDate, validToDate } = new X509Certificate(ca)
  const fromMs = Math.max(validFromDate.getTime(), forAnyClock ? 0 : Date.now() - hourMs)
  const untilMs = forAnyClock ? validToDate.getTime() : fromMs + yearMs
  const [body, algorithm] = childrenOf(new X509Certificate(certificate).raw) as [Buffer, Buffer]
  // After the version, the serial number, the algorithm and the issuer.
  const dated = encode(0x30, ...childrenOf(body).with(4, encode(0x30, time(fromMs), time(untilMs))))
  const signature = encode(0x03, Buffer.of(0), sign('sha256', dated, caKey))
  return new X509Certificate(encode(0x30, dated, algorithm, signature)).toString()
}

/** UTCTime until 2049, then GeneralizedTime (RFC 5280). */
function time(ms: number): Buffer {
  const text = `${new Date(ms).toISOString().slice(0, 19).replaceAll(/\D/g, '')}Z`
  return text < '2050' ? encode(0x17, Buffer.from(text.slice(2))) : encode(0x18, Buffer.from(text))
}

/** A DER value of less than 64 KiB. */
function encode(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(tag, ...size), content])
}

/** The values in a DER sequence. */
function childrenOf(sequence: Buffer): readonly Buffer[] {
  const boundsAt = (at: number): { readonly content: number; readonly end: number } => {
    const first = sequence.readUInt8(at + 1)
    const sizeBytes = first < 0x80 ? 0 : first - 0x80
    const content = at + 2 + sizeBytes
    return { content, end: content + (sizeBytes === 0 ? first : sequence.readUIntBE(at + 2, sizeBytes)) }
  }
  const children: Buffer[] = []
  for (let at = boundsAt(0).content; at < sequence.length; at = boundsAt(at).end)
    children.push(sequence.subarray(at, boundsAt(at).end))
  return children
}
