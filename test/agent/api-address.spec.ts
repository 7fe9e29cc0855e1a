// Proves that only servers of an active cluster take part in holding the API's address, what people are told about it,
// and that the kubeconfig names it.
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { clusterFeature } from '../../src/agent/features/cluster/index.ts'
import { callAgent } from '../../src/api/call.ts'
import { ApiAddressController } from '../../src/agent/features/api-address/index.ts'
import type { NodeView } from '../../src/core/node.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import type { ApiAddressBlocker, ApiAddressPlace } from '../../src/core/ports.ts'
import { contextWith, runControllers, serveRoutes, statusOfView } from '../support/controllers.ts'
import { VirtualCluster } from '../support/virtual-cluster.ts'
import { VirtualTime } from '../support/virtual-time.ts'

const address = '192.0.2.10'
let before: NodeView
let server: NodeView
let worker: NodeView

beforeAll(() => {
  const k3s = { ...defaultSpec.k3s, tlsSan: [address] }
  const cluster = new VirtualCluster({ count: 4, spec: { k3s } })
  cluster.run(1)
  before = cluster.view(0)
  if (!cluster.run(600_000, () => cluster.isActive())) throw new Error('the cluster does not form')
  const withRole = (role: string): NodeView =>
    cluster.views().find(({ chain, self }) => assignmentOf(chain.newest!.plan.body, self)?.role === role)!
  server = withRole('control-plane')
  worker = withRole('worker')
})

let calls: string[] = []
let place: ApiAddressPlace = { kind: 'nowhere' }
let blocker: ApiAddressBlocker | undefined
let time: VirtualTime
let view: NodeView

/** A keeper that has looked once. */
async function keeperOf(seen: NodeView): Promise<ApiAddressController> {
  view = seen
  calls = []
  time = new VirtualTime()
  const port = {
    address,
    takePart: async () => {
      calls.push('take part')
      return blocker
    },
    giveAway: async () => void calls.push('give away'),
    find: async () => place,
  }
  const logger = { info: () => undefined, warn: () => undefined } as never
  const keeper = new ApiAddressController({ view: () => view, logger, now: () => time.now() }, port)
  runControllers([keeper], time)
  await time.pass(0)
  return keeper
}

afterEach(() => {
  place = { kind: 'nowhere' }
  blocker = undefined
})

it('a witness takes no part', async () => {
  await keeperOf({ ...server, own: { ...server.own, specKeys: { role: 'witness' } } })
  expect(calls).toEqual(['give away'])
})

it('nobody takes part before the cluster is active, then only servers', async () => {
  expect((await keeperOf(before)).report).toBeUndefined()
  expect(calls).toEqual(['give away'])
  await keeperOf(worker)
  expect(calls).toEqual(['give away'])
  await keeperOf(server)
  expect(calls).toEqual(['take part'])
})

it('a server that the newest plan makes a worker gives the address away within a second or so', async () => {
  await keeperOf(server)
  view = worker
  await time.pass(1_000)
  expect(calls).toEqual(['take part', 'give away'])
})

const missing = { reason: 'KeepalivedMissing', message: 'It is not installed.', hint: 'Install it.' }
const nowhere = { reason: 'NoInterface', message: 'No interface.', hint: 'Choose another.' }

describe('people are told', () => {
  it.each<[string, ApiAddressPlace, ApiAddressBlocker | undefined, object]>([
    ['that it is here', { kind: 'here' }, undefined, { status: 'true', reason: 'Here' }],
    [
      'that another one holds it',
      { kind: 'elsewhere', neighbours: [] },
      undefined,
      { status: 'true', message: `Another server holds ${address}.` },
    ],
    ['that nobody holds it', { kind: 'nowhere' }, undefined, { status: 'false', reason: 'Nowhere' }],
    ['why this server cannot take it over', { kind: 'elsewhere', neighbours: [] }, missing, missing],
    [
      'nothing bad of a server at another site',
      { kind: 'elsewhere', neighbours: [] },
      nowhere,
      { status: 'true' },
    ],
    ['that no interface fits', { kind: 'nowhere' }, nowhere, { status: 'false', ...nowhere }],
  ])('%s', async (_, where, why, expected) => {
    place = where
    blocker = why
    expect((await keeperOf(server)).condition).toMatchObject({ type: 'ApiAddress', ...expected })
  })

  it('the name of the server that has one of the addresses beside it', async () => {
    const [member] = worker.membership.members.filter(({ record }) => record.nodeId === server.self)
    const record = { ...member!.record, endpoints: ['/ip4/192.0.2.2/tcp/4710'] }
    const others = worker.membership.members.filter((one) => one !== member)
    const seen = {
      ...worker,
      membership: { ...worker.membership, members: [...others, { ...member!, record }] },
    }
    place = { kind: 'elsewhere', neighbours: ['192.0.2.2'] }
    const { name } = assignmentOf(server.chain.newest!.plan.body, server.self)!
    expect((await keeperOf(seen)).report).toEqual({ address, held: true, holder: name })
  })

  it('how to put the address into the certificate, if the plan lacks it', async () => {
    place = { kind: 'here' }
    const spec = { ...server.spec, k3s: { ...server.spec.k3s, tlsSan: ['a'] } }
    expect((await keeperOf({ ...server, spec })).condition).toMatchObject({
      status: 'false',
      reason: 'NotInCertificate',
      hint: expect.stringContaining(`'k3s.tlsSan=[a,${address}]' --operator-key`),
    })
  })
})

it('the kubeconfig leads to the address, unless clients would refuse it', async () => {
  view = server
  const context = contextWith({
    agent: { view: () => view },
    status: () => statusOfView(view),
    distribution: { kubeconfig: async (url: string) => url },
    apiAddress: { address },
  })
  const socketPath = await serveRoutes(clusterFeature(context, {} as never).routes)
  const kubeconfig = () => callAgent(socketPath, 'GET', '/v1/kubeconfig')
  expect(await kubeconfig()).toMatchObject({ kubeconfig: `https://${address}:6443` })
  const { address4 } = assignmentOf(server.chain.newest!.plan.body, server.self)!
  view = { ...server, spec: defaultSpec }
  expect(await kubeconfig()).toMatchObject({ kubeconfig: `https://${address4}:6443` })
})
