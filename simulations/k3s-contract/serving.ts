import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Server } from 'node:tls'
import type { Leaf } from './certificates.ts'
import { sign } from './certificates.ts'
import type { KubeObject, Objects, Place } from './objects.ts'
import { log, pollInterval, read, sleep, writeJson } from './process.ts'
import { isKept, namesOf } from './validity.ts'

// The certificate of port 6443. All servers share it through a Secret, and each keeps a copy for its next start (k3s
// pkg/cluster/https.go; dynamiclistener storage/kubernetes, factory/gen.go).

const place: Place = { resource: 'secrets', namespace: 'kube-system', name: 'k3s-serving' }
/** k3s watches the Secret. */
const followMs = 10_000

/** Makes the copy at a start, unless k3s would keep it. `fresh`: a leaf with these names that was just signed. */
export function prepareServing(tls: string, hosts: readonly string[], fresh: Leaf | undefined): void {
  const marker = join(tls, 'dynamic-cert-regenerate')
  const copy = servingCopy(tls)
  if (!existsSync(marker) && isKept(copy?.certificate, caOf(tls), hosts)) return
  const names = [...hosts, ...(copy === undefined ? [] : namesOf(copy.certificate))]
  writeCopy(tls, (copy === undefined ? fresh : undefined) ?? sign(tls, 'server-ca', '/CN=k3s', names))
  rmSync(marker, { force: true })
}

export function servingCopy(tls: string): Leaf | undefined {
  return leafIn(JSON.parse(read(join(tls, 'dynamic-cert.json')) ?? '{}') as KubeObject)
}

/**
 * Keeps the Secret, the copy and the port equal until `signal` aborts. If both have all names and time left, the Secret
 * wins, even if it is not valid yet. (At a start of k3s, that is a race.)
 */
export async function followServing(
  tls: string,
  objects: Objects,
  port: Server,
  signal: AbortSignal,
): Promise<void> {
  const follow = async (): Promise<void> => {
    const secret = await objects.find(place)
    const [shared, own] = [leafIn(secret), servingCopy(tls)]
    const both = [shared, own].filter((leaf) => leaf !== undefined)
    const names = both.flatMap(({ certificate }) => namesOf(certificate))
    const best =
      both.find(({ certificate }) => isKept(certificate, caOf(tls), names)) ??
      sign(tls, 'server-ca', '/CN=k3s', names)
    const data = dataOf(best)
    if (secret === undefined) await objects.create(place, { metadata: { name: place.name }, data })
    else if (best !== shared) await objects.update(place, (old) => ({ ...old, data }), secret)
    if (best.certificate === own?.certificate) return
    writeCopy(tls, best)
    port.setSecureContext({ cert: best.certificate, key: best.key, ca: read(join(tls, 'client-ca.crt')) })
  }
  while (!signal.aborted) {
    await follow().catch((error: unknown) =>
      log('warning', `Failed to update Secret k3s-serving: ${String(error)}`),
    )
    await sleep(pollInterval(followMs, 1_000), signal)
  }
}

function caOf(tls: string): string {
  return read(join(tls, 'server-ca.crt')) ?? ''
}

function writeCopy(tls: string, leaf: Leaf): void {
  writeJson(join(tls, 'dynamic-cert.json'), { data: dataOf(leaf) })
}

function dataOf({ certificate, key }: Leaf): Record<string, string> {
  return { 'tls.crt': btoa(certificate), 'tls.key': btoa(key) }
}

function leafIn(secret: KubeObject | undefined): Leaf | undefined {
  const { 'tls.crt': certificate, 'tls.key': key } = secret?.data ?? {}
  return certificate === undefined || key === undefined
    ? undefined
    : { certificate: atob(certificate), key: atob(key) }
}
