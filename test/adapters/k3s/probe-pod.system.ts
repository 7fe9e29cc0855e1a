// Proves that the checks run in the probe pod's network namespace: the Services here listen on its loopback device.
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { StaticProbePod } from '../../../src/adapters/k3s/probe-pod.ts'
import { defaultSpec } from '../../../src/core/model/spec.ts'
import { createNetLab } from '../../support/netns.ts'
import { timeFactor } from '../../support/time-factor.ts'

const podIP = '198.18.42.7'
const spec = { ...defaultSpec.k3s, serviceCidr: '127.43.0.0/16', clusterDns: '127.43.0.10' }

it('finds the first thing that does not work, from the Node to DNS', async () => {
  const layout = layoutUnder(mkdtempSync(join(tmpdir(), 'muster-probe-')))
  onTestFinished(() => rmSync(layout.root, { recursive: true }))
  const lab = await createNetLab('probe', [{ ipv4: `${podIP}/24` }])
  onTestFinished(() => lab.close())
  const serve = (what: string) =>
    lab.hosts[0]!.node(join(import.meta.dirname, 'fixtures/cluster-service.ts'), what)
  const message = 'container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady'
  const ready = { type: 'Ready', status: 'False', message }
  const running = { podIP, containerStatuses: [{ state: { running: {} } }] }
  let pod: object = { metadata: { annotations: { 'muster/boot-id': 'the last boot' } }, status: running }
  const items = [{ endpoints: [{ addresses: ['127.42.1.2'], nodeName: 'h2', conditions: { ready: true } }] }]
  const askAsNode = async ({ path }: { path: string }) => ({
    status: 200,
    body: path.includes('/pods/') ? pod : { items, status: { conditions: [ready] } },
  })
  const probe = new StaticProbePod({ layout, api: { askAsNode }, readFlags: async () => () => [] })
  const check = (change = {}, peers = ['h3']) =>
    probe.check({ name: 'h1', spec: { ...spec, ...change }, peers })
  const soon = () => expect.poll(() => check(), { timeout: 30_000 * timeFactor })
  const ownNamespace = readlinkSync('/proc/thread-self/ns/net')

  expect(await probe.install()).toBe('k3s runs no containerd of its own here')
  mkdirSync(join(layout.agent, 'etc/containerd'), { recursive: true })
  writeFileSync(join(layout.agent, 'etc/containerd/config.toml'), '  sandbox = "example/pause:3.6"\n')
  expect(await probe.install()).toBeUndefined()
  const manifest = JSON.parse(readFileSync(join(layout.agent, 'pod-manifests/muster-probe.yaml'), 'utf8'))
  expect(manifest.spec.containers[0].image).toBe('example/pause:3.6')

  expect(await check()).toMatchObject({ check: 'PodsStart', detail: `the Node is not ready (${message})` })
  expect(await check({ flannelBackend: 'none' })).toEqual({ kind: 'no-network' })
  ready.status = 'True'
  expect(await check()).toMatchObject({ check: 'PodsStart', detail: 'the kubelet has not reported it' })
  pod = {
    ...manifest,
    status: { podIP, containerStatuses: [{ state: { waiting: { reason: 'ErrImagePull' } } }] },
  }
  expect(await check()).toMatchObject({ check: 'PodsStart', detail: 'its status is ErrImagePull' })
  pod = { ...manifest, status: running }
  expect(await check()).toMatchObject({
    check: 'ServicesReachable',
    detail: expect.stringContaining('127.43.0.1 failed (connection refused)'),
  })
  serve('api')
  await soon().toMatchObject({ check: 'DnsResolves' })
  expect(await check({ disable: ['coredns'] })).toEqual({ kind: 'no-dns' })
  serve('dns')
  await soon().toEqual({ kind: 'working' })
  expect(await check({}, ['h2'])).toMatchObject({
    detail: expect.stringContaining('at 127.42.1.2, a pod on h2, failed'),
  })

  const descriptors = readdirSync('/proc/self/fd').length
  for (let round = 0; round < 50; round++) await check()
  expect(readdirSync('/proc/self/fd').length).toBeLessThan(descriptors + 10)
  expect(readlinkSync('/proc/thread-self/ns/net')).toBe(ownNamespace)
})
