import { expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { realK3s, type Said } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually, hostsOf, type KubeObject, kube, listOf } from './kubernetes.ts'

const pods = '/api/v1/namespaces/default/pods'
const services = '/api/v1/namespaces/default/services'

/** What the containers of tests are made of: an image with busybox, which k3s found beside its binary. */
async function busybox(lab: Lab): Promise<string> {
  const nodes = await listOf(lab, '/api/v1/nodes')
  const names = nodes.flatMap(({ status }) => status?.images ?? []).flatMap((image) => image.names)
  const found = names.find((name) => /busybox[^@]*$/.test(name))
  expect(found, `no image with busybox lies in \`images\` beside k3s: ${names}`).toBeDefined()
  return found!
}

/** Starts a web server on every node, and a service in front of them. Needs a real k3s. */
export async function startWeb(lab: Lab, families: 1 | 2 = 1): Promise<void> {
  const labels = { app: 'web' }
  const container = {
    name: 'web',
    image: await busybox(lab),
    command: ['sh', '-c', 'echo "$NODE" >/www/index.html; exec httpd -f -p 8080 -h /www'],
    env: [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } }],
    volumeMounts: [{ name: 'www', mountPath: '/www' }],
  }
  const spec = {
    terminationGracePeriodSeconds: 1,
    containers: [container],
    volumes: [{ name: 'www', emptyDir: {} }],
  }
  await create(lab, '/apis/apps/v1/namespaces/default/daemonsets', {
    metadata: { name: 'web' },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  })
  await create(lab, services, {
    metadata: { name: 'web' },
    spec: {
      selector: labels,
      ports: [{ port: 80, targetPort: 8080 }],
      ipFamilyPolicy: families === 2 ? 'RequireDualStack' : 'SingleStack',
    },
  })
}

/** Starts a pod on a node, with a controller that replaces it on another one. */
export async function placePod(lab: Lab, app: string, nodeName: string): Promise<void> {
  const labels = { app }
  if (realK3s === undefined) {
    const owner = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: app, uid: app, controller: true }
    const metadata = { name: `${app}-1`, labels, ownerReferences: [owner] }
    return create(lab, pods, { metadata, spec: { nodeName } })
  }
  const preference = {
    matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [nodeName] }],
  }
  const spec = {
    terminationGracePeriodSeconds: 1,
    containers: [{ name: app, image: await busybox(lab), command: ['sleep', '1000000'] }],
    affinity: {
      nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, preference }] },
    },
  }
  return create(lab, '/apis/apps/v1/namespaces/default/deployments', {
    metadata: { name: app },
    spec: { replicas: 1, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  })
}

/** Waits until each of these runs, and only on other nodes than those. */
export async function podsRun(
  lab: Lab,
  apps: readonly string[],
  elsewhere: readonly string[] = [],
): Promise<void> {
  let found: readonly string[] = []
  await eventually(
    lab,
    () => `${apps} run as ${found}`,
    180,
    async () => {
      const running = (await listOf(lab, pods)).filter(isRunning)
      found = running.map(({ metadata, spec }) => `${metadata.labels?.['app']} on ${spec?.nodeName}`)
      const places = apps.map((app) => running.filter(({ metadata }) => metadata.labels?.['app'] === app))
      const good = places.every(
        (ones) => ones.length > 0 && ones.every(({ spec }) => !elsewhere.includes(spec?.nodeName ?? '')),
      )
      return good ? true : undefined
    },
  )
}

function isRunning({ metadata, status }: KubeObject): boolean {
  return status?.phase === 'Running' && metadata.deletionTimestamp === undefined
}

async function create(lab: Lab, path: string, body: object): Promise<void> {
  const answer = await kube(lab, 'POST', path, body)
  expect(answer.status, JSON.stringify(answer.body)).toBe(201)
}

/** Waits until there is a pod on each node, and each reaches every other one, and all of them by the service. */
export async function podsReachEachOther(lab: Lab, said: Said, seconds = 120): Promise<void> {
  const names = [...said.values()].map(({ assignment }) => assignment?.name ?? '').toSorted()
  let lacking = ''
  await eventually(
    lab,
    () => lacking,
    seconds,
    async () => {
      const running = (await listOf(lab, `${pods}?labelSelector=app%3Dweb`)).filter(isRunning)
      const places = running.map(({ spec }) => spec?.nodeName ?? '').toSorted()
      lacking = `pods run on ${places}, not on ${names}`
      if (`${places}` !== `${names}`) return undefined
      lacking = (await silentPods(lab, said, running)).join('; ')
      return lacking === '' ? running : undefined
    },
  )
}

/** What a pod does not reach, for each pod. */
async function silentPods(lab: Lab, said: Said, running: readonly KubeObject[]): Promise<readonly string[]> {
  const { body } = await kube(lab, 'GET', `${services}/web`)
  const { clusterIPs = [] } =
    (body as { readonly spec?: { readonly clusterIPs?: readonly string[] } }).spec ?? {}
  const inUrl = (address: string): string => (address.includes(':') ? `[${address}]` : address)
  const urls = [
    ...running.flatMap(({ status }) => (status?.podIPs ?? []).map(({ ip }) => `http://${inUrl(ip)}:8080/`)),
    ...clusterIPs.map((address) => `http://${inUrl(address)}/`),
  ]
  const script = 'for url; do timeout 5 wget -q -O /dev/null "$url" || echo "$url"; done'
  const [server = ''] = hostsOf(said, 'control-plane')
  const asked = running.map(async ({ metadata }) => {
    const command = ['kubectl', 'exec', metadata.name, '--', 'sh', '-c', script, 'sh', ...urls]
    const { code, stdout, stderr } = await lab.exec(server, ['timeout', String(60 * timeFactor), ...command])
    return code === 0 && stdout === '' ? [] : [`${metadata.name}: ${stdout.trim()} ${stderr.trim()}`]
  })
  return (await Promise.all(asked)).flat()
}
