// Proves what the servers do to CoreDNS and Traefik, from the objects that the Kubernetes API shows.
import { beforeEach, expect, it } from 'vitest'
import { readAddons } from '../../../src/adapters/k3s/addons.ts'
import { AddonSpreader } from '../../../src/agent/features/pods/addons.ts'

const ready = { conditions: [{ type: 'Ready', status: 'True' }] }
const noImage = { containerStatuses: [{ state: { waiting: { reason: 'ImagePullBackOff' } } }] }
const node = (name: string, spec = {}, status: object = ready) => ({ metadata: { name }, spec, status })
const pod = (name: string, nodeName: string, status: object = ready) => node(name, { nodeName }, status)
const usual = {
  replicas: 2,
  annotations: {},
  template: {},
  values: '',
  nodes: ['a', 'b', 'c'].map((name) => node(name)),
  pods: [pod('one', 'a'), pod('two', 'a')],
}

let site: typeof usual
let done: string[]
let now: number
let spreader: AddonSpreader

async function ask(_: string, { path, body }: { path: string; body?: object }) {
  const { replicas, annotations, template, values, nodes, pods } = site
  if (body !== undefined) done.push(`scale to ${(body as { spec: typeof usual }).spec.replicas}`)
  if (path.includes('/helmchartconfigs/'))
    return { status: values ? 200 : 404, body: { spec: { valuesContent: values } } }
  if (!path.includes('/deployments/'))
    return { status: 200, body: { items: path.includes('/nodes') ? nodes : pods } }
  const spec = {
    replicas,
    selector: { matchLabels: { app: 'traefik' } },
    template: { spec: { containers: [], ...template } },
  }
  return { status: 200, body: { metadata: { name: 'traefik', annotations }, spec } }
}

beforeEach(() => {
  site = usual
  done = []
  now = 0
  const evict = async ({ name }: { name: string }) => {
    done.push(`evict ${name}`)
    return ''
  }
  spreader = new AddonSpreader({
    addons: () => readAddons({ ask }, ['traefik']),
    nodes: { evict },
    isActing: () => true,
    logger: { info: () => undefined },
    now: () => now,
  })
})

const tainted = [node('a'), node('b', { taints: [{ key: 'muster/witness', effect: 'NoExecute' }] })]

it.each<[string, Partial<typeof usual>, string[]]>([
  ['one replica', { replicas: 1 }, ['scale to 2']],
  ['one node', { replicas: 1, nodes: [node('a')] }, []],
  ['a witness as the second node', { replicas: 1, nodes: tainted }, []],
  [
    'a tolerated taint',
    { replicas: 1, nodes: tainted, template: { tolerations: [{ operator: 'Exists' }] } },
    ['scale to 2'],
  ],
  ['no replicas', { replicas: 0, pods: [] }, []],
  ['the annotation', { replicas: 1, annotations: { 'muster/spread': 'false' } }, []],
  ["the user's replicas", { replicas: 1, values: 'deployment: { replicas: 1 }' }, []],
  ["the user's other values", { replicas: 1, values: 'logs: {}' }, ['scale to 2']],
  ['a volume', { replicas: 1, template: { volumes: [{ persistentVolumeClaim: {} }] } }, []],
  [
    'ACME',
    { replicas: 1, template: { containers: [{ args: ['--certificatesResolvers.le.acme.email=a'] }] } },
    [],
  ],
  ['both replicas on one node', {}, ['evict one']],
  ['a node selector', { template: { nodeSelector: { edge: 'yes' } } }, []],
  [
    'cordoned and dead nodes',
    { nodes: [node('a'), node('b', { unschedulable: true }), node('c', {}, {})] },
    [],
  ],
  ['a replica that is starting', { pods: [pod('one', 'a'), pod('two', 'a', {})] }, []],
  ['replicas on two nodes', { pods: [pod('one', 'a'), pod('two', 'a'), pod('three', 'b')] }, []],
  [
    'an offline upgrade',
    { pods: [pod('old', 'b'), pod('alone', 'c', noImage), pod('beside', 'b', noImage)] },
    ['evict beside'],
  ],
])('with %s', async (_, change, expected) => {
  site = { ...usual, ...change }
  await spreader.tick()
  expect(done).toEqual(expected)
})

it('evictions that do not help back off, until there is another node', async () => {
  for (; now < 3_600_000; now += 10_000) await spreader.tick()
  expect(done).toHaveLength(7)
  site = { ...usual, nodes: [...usual.nodes, node('d')] }
  await spreader.tick()
  expect(done).toHaveLength(8)
})
