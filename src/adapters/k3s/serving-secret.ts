import { X509Certificate } from 'node:crypto'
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
  const names = ['server-ca.crt', 'server-ca.key', 'client-admin.crt', 'client-admin.key']
  const [ca, caKey, cert, key] = await Promise.all(names.map((name) => readIfThere(join(layout.tls, name))))
  if (ca === undefined || caKey === undefined || cert === undefined || key === undefined) return false
  const request = { url: `https://${loopback}:${innerApiPort}${secretPath}`, ca, cert, key }
  const found = await askLocal(request)
  if (found?.status !== 200) return false
  const secret = JSON.parse(found.body) as { readonly metadata: { readonly resourceVersion: string } }
  const old = new X509Certificate(certificateIn(secret))
  if (isValidAt({ fromMs: old.validFromDate.getTime(), untilMs: old.validToDate.getTime() }, nowMs))
    return false
  const { reissue } = await import('./reissue.ts')
  const renewed = await reissue(old.toString(), { certificate: ca, key: caKey }, nowMs)
  const fingerprint = `SHA1=${new X509Certificate(renewed).fingerprint.replaceAll(':', '')}`
  const patch = {
    // With the version, only one of the servers succeeds.
    metadata: {
      resourceVersion: secret.metadata.resourceVersion,
      annotations: { [fingerprintAnnotation]: fingerprint },
    },
    data: { 'tls.crt': Buffer.from(renewed + ca).toString('base64') },
  }
  const contentType = 'application/merge-patch+json'
  const answer = await askLocal({ ...request, method: 'PATCH', contentType, body: JSON.stringify(patch) })
  return answer?.status === 200
}
