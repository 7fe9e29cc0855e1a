import { createHash } from 'node:crypto'
import type { NodeName } from '../../core/model/node-names.ts'
import { nodeDomain } from '../../core/model/node-names.ts'
import type { KubeAnswer, KubeApi } from './kube-api.ts'

// k3s' CoreDNS mounts the ConfigMap `coredns-custom`, and imports its keys that end in `.server`. muster owns two keys there.

const configMaps = '/api/v1/namespaces/kube-system/configmaps'
const name = 'coredns-custom'
const [serverKey, zoneKey] = ['muster.server', 'muster.zone']

const serverBlock = `${nodeDomain}:53 {
  errors
  file /etc/coredns/custom/${zoneKey} {
    reload 5s
  }
}
`

/** Publishes the names in the cluster's DNS, or removes them. Returns why that failed, or undefined. */
export async function writeCoreDns(
  api: Pick<KubeApi, 'ask'>,
  names: readonly NodeName[],
): Promise<string | undefined> {
  const path = `${configMaps}/${name}`
  const found = await api.ask('server', { path })
  if (found?.status === 404) {
    if (names.length === 0) return undefined
    const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data: dataOf(names) }
    return failureOf(await api.ask('server', { path: configMaps, method: 'POST', body }))
  }
  if (found?.status !== 200) return failureOf(found)
  const { data: held = {} } = found.body as { readonly data?: Readonly<Record<string, string>> }
  // CoreDNS does not start with two server blocks for one zone.
  const rival = Object.keys(held).find(
    (key) => key !== serverKey && key.endsWith('.server') && servesZone(held[key]),
  )
  const data = dataOf(rival === undefined ? names : [])
  const isCurrent = Object.entries(data).every(([key, text]) => (held[key] ?? null) === text)
  const failure = isCurrent
    ? undefined
    : failureOf(await api.ask('server', { path, method: 'PATCH', body: { data } }))
  const isBlocked = rival !== undefined && names.length > 0
  return (
    failure ??
    (isBlocked ? `the key ${rival} of the ConfigMap ${name} already serves that domain` : undefined)
  )
}

/** In a merge patch, null removes a key. */
function dataOf(names: readonly NodeName[]): Readonly<Record<string, string | null>> {
  if (names.length === 0) return { [serverKey]: null, [zoneKey]: null }
  const records = names.map((one) => `${one.name} IN A ${one.address}\n`).join('')
  // CoreDNS reads the zone again when its serial differs.
  const serial = createHash('sha256').update(records).digest().readUInt32BE()
  const head = `$ORIGIN ${nodeDomain}.\n$TTL 30\n@ IN SOA @ hostmaster ${serial} 3600 600 86400 5\n`
  return { [serverKey]: serverBlock, [zoneKey]: `${head}${records}` }
}

function servesZone(corefile = ''): boolean {
  const zones = corefile
    .split('\n')
    .flatMap((line) => (/^[^#]*\{\s*(#.*)?$/.test(line) ? line.split(/[\s,]+/) : []))
  return zones.some((zone) => zone.toLowerCase().replaceAll(/^dns:\/\/|\.?(:53)?$/g, '') === nodeDomain)
}

function failureOf(answer: KubeAnswer | undefined): string | undefined {
  if (answer === undefined) return 'the Kubernetes API does not answer'
  return answer.status < 300 ? undefined : `the Kubernetes API answered with status ${answer.status}`
}
