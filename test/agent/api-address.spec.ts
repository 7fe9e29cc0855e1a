// Proves that only servers of an active cluster take part in holding the API's address, what people are told about it,
// and that the kubeconfig names it.
import type { NetworkToken } from '../../src/core/token/token.ts'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { callAgent } from '../../src/api/call.ts'
import type { ApiComponents } from '../../src/agent/api/server.ts'
import { ApiServer } from '../../src/agent/api/server.ts'
import { ApiAddressController } from '../../src/agent/features/api-address/index.ts'
import type { NodeView } from '../../src/core/node.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import type { ApiAddressBlocker, ApiAddressPlace } from '../../src/core/ports.ts'
import { VirtualCluster } from '../support/virtual-cluster.ts'

/** No test here joins a network. */
const token: NetworkToken = {
  version: 1,
  name: 'test',
  secret: new Uint8Array(32),
  operatorKey: 'none',
  addresses4: '10.144.0.0/16',
  bootstrapPeers: [],
}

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
let view: NodeView
const keepers: ApiAddressController[] = []

/** A keeper that has looked once. */
async function keeperOf(seen: NodeView): Promise<ApiAddressController> {
  view = seen
  calls = []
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
  const keeper = new ApiAddressController({ port, view: () => view, logger })
  keepers.push(keeper)
  await keeper.start()
  return keeper
}

afterEach(() => {
  for (const keeper of keepers.splice(0)) keeper.stop()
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
  await vi.waitFor(() => expect(calls).toEqual(['take part', 'give away']), 5_000)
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
      hint: expect.stringContaining(`'k3s.tlsSan=[a,${address}]' --key`),
    })
  })
})

it('the kubeconfig leads to the address, unless clients would refuse it', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-kubeconfig-'))
  const socketPath = join(directory, 'agent.sock')
  const components = {
    agent: { view: () => view },
    network: { peers: () => [], nextCallInMs: () => undefined },
    keeper: { drains: [] },
    backups: {},
    distribution: { kubeconfig: async (url: string) => url },
    apiAddress: await keeperOf(server),
  }
  const init = { socketPath, token, imageKeys: [] }
  const api = new ApiServer(components as unknown as ApiComponents, init)
  await api.start()
  try {
    const kubeconfig = () => callAgent(socketPath, 'GET', '/v1/kubeconfig')
    expect(await kubeconfig()).toMatchObject({ kubeconfig: `https://${address}:6443` })
    const { address4 } = assignmentOf(server.chain.newest!.plan.body, server.self)!
    view = { ...server, spec: defaultSpec }
    expect(await kubeconfig()).toMatchObject({ kubeconfig: `https://${address4}:6443` })
  } finally {
    await api.stop()
    rmSync(directory, { recursive: true })
  }
})
