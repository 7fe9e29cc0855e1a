import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { isValidAt } from '../../core/model/time-ports.ts'
import { readIfThere } from '../../system/files.ts'
import { certificateIn } from './certificate-dates.ts'
import type { K3sLayout } from './layout.ts'
import { askLocal } from './local-https.ts'

/** The API server's own port on a server. It has another certificate than port 6443, which forwards to it. */
const innerApiPort = 6444
const secretPath = '/api/v1/namespaces/kube-system/secrets/k3s-serving'
/** Servers notice a new certificate by this annotation. */
const fingerprintAnnotation = 'listener.cattle.io/fingerprint'

/**
 * Gives the certificate in the Secret `k3s-serving` new dates if it is invalid now, and returns whether it did. Every
 * server then uses it, without a restart. k3s alone may not get there: it takes a certificate that is not valid yet for
 * a good one, may prefer the Secret to one that it has just made, and restores a deleted Secret from its copy.
 */
export async function renewServingSecret(
  layout: K3sLayout,
  loopback: string,
  nowMs: number,
): Promise<boolean> {
  const [authority, secret] = await Promise.all([authorityIn(layout.tls), findSecret(layout, loopback)])
  if (authority === undefined || secret === undefined || secret === 'absent') return false
  const old = secret.certificate
  if (isValidAt({ fromMs: old.validFromDate.getTime(), untilMs: old.validToDate.getTime() }, nowMs))
    return false
  const { reissue } = await import('./reissue.ts')
  return secret.replace(await reissue(old.toString(), authority, nowMs), authority)
}

/**
 * Gives the Secret a new key, and a certificate from the CA in the directory `tls`, unless it has one. Servers would
 * otherwise go back to the old CA's. Returns false if that has to be tried again.
 */
export async function moveServingSecret(
  layout: K3sLayout,
  loopback: string,
  tls: string,
  nowMs: number,
): Promise<boolean> {
  const [authority, secret] = await Promise.all([authorityIn(tls), findSecret(layout, loopback)])
  if (authority === undefined || secret === undefined) return false
  if (secret === 'absent' || secret.certificate.verify(new X509Certificate(authority.certificate).publicKey))
    return true
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const { reissue } = await import('./reissue.ts')
  const newKey = new Uint8Array(publicKey.export({ format: 'der', type: 'spki' }))
  const certificate = await reissue(secret.certificate.toString(), authority, nowMs, newKey)
  return secret.replace(certificate, authority, privateKey.export({ format: 'pem', type: 'sec1' }).toString())
}

interface Authority {
  readonly certificate: string
  readonly key: string
}

interface ServingSecret {
  readonly certificate: X509Certificate
  /** Returns whether the API accepted it. */
  replace(certificate: string, authority: Authority, key?: string): Promise<boolean>
}

async function authorityIn(tls: string): Promise<Authority | undefined> {
  const [certificate, key] = await Promise.all(
    ['crt', 'key'].map((kind) => readIfThere(join(tls, `server-ca.${kind}`))),
  )
  return certificate === undefined || key === undefined ? undefined : { certificate, key }
}

/** Undefined: the API server does not respond. */
async function findSecret(
  layout: K3sLayout,
  loopback: string,
): Promise<ServingSecret | 'absent' | undefined> {
  const names = ['server-ca.crt', 'client-admin.crt', 'client-admin.key']
  const [ca, cert, key] = await Promise.all(names.map((name) => readIfThere(join(layout.tls, name))))
  if (ca === undefined || cert === undefined || key === undefined) return undefined
  const request = { url: `https://${loopback}:${innerApiPort}${secretPath}`, ca, cert, key }
  const found = await askLocal(request)
  if (found?.status !== 200) return found?.status === 404 ? 'absent' : undefined
  const secret = JSON.parse(found.body) as { readonly metadata: { readonly resourceVersion: string } }
  const replace: ServingSecret['replace'] = async (certificate, authority, newKey) => {
    const fingerprint = `SHA1=${new X509Certificate(certificate).fingerprint.replaceAll(':', '')}`
    const patch = {
      // With the version, only one of the servers succeeds.
      metadata: {
        resourceVersion: secret.metadata.resourceVersion,
        annotations: { [fingerprintAnnotation]: fingerprint },
      },
      data: {
        'tls.crt': btoa(certificate + authority.certificate),
        ...(newKey === undefined ? {} : { 'tls.key': btoa(newKey) }),
      },
    }
    const contentType = 'application/merge-patch+json'
    const answer = await askLocal({ ...request, method: 'PATCH', contentType, body: JSON.stringify(patch) })
    return answer?.status === 200
  }
  return { certificate: new X509Certificate(certificateIn(secret)), replace }
}
