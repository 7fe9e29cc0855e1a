// Proves what a node concludes from Services, EndpointSlices and Ingresses.
import { expect, it } from 'vitest'
import { listIngressHosts, listServices } from '../../../src/adapters/k3s/services.ts'
import { withoutDeadPods } from '../../../src/agent/features/services/failover.ts'
import { exposedBy, namesOf, priorityOf, urlsOf } from '../../../src/agent/features/services/offer.ts'
import type { Known } from '../../../src/agent/features/services/watch.ts'
import { priorityWeights } from '../../../src/core/model/service-ports.ts'
import { applicationsText } from '../../../src/terminal/applications-text.ts'

const nodeIps = new Set(['192.0.2.1', '192.0.2.2'])
const at = (...ips: string[]) => ({ loadBalancer: { ingress: ips.map((ip) => ({ ip })) } })
const ingress = (host: string, ip = '192.0.2.2') => ({
  spec: { rules: [{ host }], tls: [{ hosts: ['pay.local'] }] },
  status: at(ip),
})

/** As h1 sees a Service with ready pods on h2 and h3. */
async function read(
  spec: object = {},
  ingresses: readonly object[] = [],
  status = at(...nodeIps),
): Promise<Known> {
  const metadata = { name: 'web', namespace: 'shop', labels: { 'kubernetes.io/service-name': 'web' } }
  const endpoints = [1, 2, 3].map((n) => ({
    addresses: [`10.42.${n}.5`],
    nodeName: `h${n}`,
    conditions: { ready: n > 1 },
  }))
  const bodies: Record<string, object> = {
    services: {
      items: [{ metadata, spec: { clusterIP: '10.43.0.9', ports: [{ port: 5432 }], ...spec }, status }],
    },
    endpointslices: {
      items: [
        { metadata, ports: [{ name: '', port: 5000 }], endpoints },
        { metadata, ports: null, endpoints: null },
      ],
    },
    ingresses: { items: ingresses },
    h1: { status: { addresses: [{ address: '192.0.2.1' }] } },
  }
  const api = {
    askAsNode: async ({ path }: { path: string }) => ({
      status: 200,
      body: bodies[/(\w+)(\?|$)/.exec(path)![1]!],
    }),
  }
  return {
    ...(await listServices(api, 'h1'))!,
    hosts: (await listIngressHosts(api))!,
    hasRunPods: true,
    isHealthy: true,
    wasHealthy: true,
  }
}

const rerouted = ({ ports }: Known, down: readonly string[], kubelet = '') =>
  withoutDeadPods(
    ports,
    down.map((name) => ({ name, overlayAddress: name, isDown: true })),
    { kubeletAnswers: async (address) => address === kubelet },
  )

it('publishes the .local hosts that lead to the nodes, and shows every URL', async () => {
  const hosts = ['example.org', '', 'pay.local', '*.any.local'].map((host) => ingress(host))
  const exposed = exposedBy(await read({}, [...hosts, ingress('metallb.local', '192.0.2.99')]), nodeIps)
  expect(namesOf(exposed, 'shop.local')).toEqual(['shop.local', 'pay.local'])
  const shown = {
    name: 'shop.local',
    address: '192.0.2.1',
    fixed: false,
    urls: urlsOf(exposed, 'shop.local'),
  }
  expect(applicationsText(shown)).toBe(
    'http://shop.local, https://pay.local, http://example.org, shop.local:5432 (currently 192.0.2.1)',
  )
  expect(applicationsText({ ...shown, fixed: true }, 1)).toBe('http://shop.local and 3 more (192.0.2.1)')
})

it('takes no name if another load balancer has all Services', async () => {
  expect(
    namesOf(exposedBy(await read({}, [ingress('new.local', '')], at('192.0.2.99')), nodeIps), 'shop.local'),
  ).toEqual([])
})

it('prefers a node that is healthy, serves every port and is not cordoned, in that order', async () => {
  const best = await read()
  const fromBest = [
    best,
    { ...best, isCordoned: true },
    await read({ externalTrafficPolicy: 'Local' }),
    { ...best, isHealthy: false },
    { ...best, isHealthy: false, wasHealthy: false },
    { ...best, hasRunPods: false },
  ]
  const priorities = fromBest.map((known) => priorityOf(known, exposedBy(known, nodeIps), { name: 'h1' }))
  expect(priorities).toEqual([...new Set(priorities)].toSorted((a, b) => b - a))
  expect(priorities[0]! + priorityWeights.hasAgent).toBeLessThan(254)
})

it('reroutes a Service only while it has both dead and living pods', async () => {
  const known = await read()
  expect(await rerouted(known, ['h2'])).toMatchObject([{ endpoints: [{ ip: '10.42.3.5', port: 5000 }] }])
  expect(await rerouted(known, ['h1'])).toEqual([])
  expect(await rerouted(known, ['h2', 'h3'])).toEqual([])
  expect(await rerouted(known, ['h2'], 'h2'), 'only its agent has stopped').toEqual([])
})

it.each([
  { clusterIP: 'None' },
  { sessionAffinity: 'ClientIP' },
  { internalTrafficPolicy: 'Local' },
  { externalTrafficPolicy: 'Local' },
  { loadBalancerSourceRanges: ['192.0.2.0/28'] },
])('leaves a Service with %o to kube-proxy', async (spec) => {
  expect(await rerouted(await read(spec), ['h2'])).toEqual([])
})
