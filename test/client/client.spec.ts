// Proves what a program gets from `MusterClient` and the command line does not show: it signs nothing on a node's word
// unless `confirm` approves, it rejects with the reason of an abort, and it validates its input. The agent is a fake.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { apiPage } from '../../scripts/docs/api-page.ts'
import { writeRelease } from '../../simulations/sequences/site/apps.ts'
import { fingerprint } from '../../src/client/admission.ts'
import { MusterClient } from '../../src/client/client.ts'
import type { ClientEvent, ClientOptions, SigningReview } from '../../src/client/types.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import { errorBody } from '../cli/fake-agent.ts'
import { FakeSite, machine, release } from '../cli/fake-site.ts'
import { statusFixture } from '../support/status-fixture.ts'

const [h2, pending] = [machine('h2').nodeId, machine('edge').nodeId]

let site: FakeSite
beforeEach(async () => {
  site = new FakeSite()
  await site.listen()
})
afterEach(() => site.agent.close())

const clientWith = (options: ClientOptions = {}): MusterClient =>
  new MusterClient({ socket: site.agent.socket, key: site.key, ...options })
const posted = (): number => site.agent.requests.filter(({ method }) => method === 'POST').length

it('waits while a node receives another upload of an application', async () => {
  const busy = { status: 409, body: errorBody('ERR_ORDER_REFUSED', 'another upload', 1) }
  const uploads = [busy, [{ kind: 'Done' }]]
  site.agent.answer({
    '/v1/rollout': site.rollout,
    '/v1/apps/upload': () => uploads.shift()!,
    '/v1/apps': { source: 'cluster', items: [] },
    '/v1/apps/diff': { kind: 'AppDiff' },
  })
  const events: ClientEvent[] = []
  const path = await writeRelease(`${site.agent.directory}/shop.app`, '1')
  expect(await clientWith().diffApp(path, { onEvent: (event) => events.push(event) })).toEqual({
    kind: 'AppDiff',
  })
  expect(events[0]).toMatchObject({ message: 'waiting for another upload to this node' })
})

describe('a value that only the node vouches for', () => {
  beforeEach(() => {
    const { networkId, epoch, operators } = site.rollout
    // No request can be bound to the settings of a node that reports no cluster.
    const clusterId = ''
    const cluster = { networkId, epoch, clusterId, operators, operatorKey: operators[0], level: 5 }
    site.agent.answer({
      '/v1/access': () => ({
        ...cluster,
        admission: 'open',
        serial: 0,
        applied: 0,
        secret: '',
        self: { nodeId: machine('h1').nodeId },
        guests: posted() === 0 ? [{ nodeId: pending, hostname: 'edge' }] : [],
        banned: [{ nodeId: machine('h3').nodeId, name: 'h3' }],
      }),
      '/v1/members': {
        items: [
          { nodeId: h2, name: 'h2', hostname: 'h2', role: 'worker', endpoints: ['/ip4/192.0.2.2/tcp/1'] },
          { nodeId: pending, name: '', hostname: 'edge', role: '', liveness: 'alive' },
        ],
      },
      '/v1/spec': { ...cluster, source: 'plan', operatorSerial: 0, spec: defaultSpec, ordered: null },
      '/v1/identity': { ...cluster, nodeId: h2, boot: '', quarantine: 'moved' },
      '/v1/rollout': { ...site.rollout, clusterId, image: release },
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
  })

  const calls: Readonly<Record<string, (client: MusterClient) => Promise<unknown>>> = {
    'admit by hostname': (client) => client.admit(['edge']),
    'ban with addresses': (client) => client.ban([h2]),
    'unblock by name': (client) => client.unblock(['h3']),
    'remove by name': (client) => client.remove('h2'),
    'bootstrap without a name': (client) => client.bootstrapWithout(['h2']),
    'keep an identity': (client) => client.keepIdentity(),
    'admit the current nodes': (client) => client.setAdmission('approve'),
    'repeat access settings': (client) => client.addOperatorKey('ab'.repeat(32)),
    'repeat a spec': (client) => client.setSpec(['controlPlane=5']),
    'repeat a rollout': (client) => client.pauseRollout(),
  }

  it.each(Object.entries(calls))('is not signed without approval: %s', async (_, call) => {
    for (const confirm of [undefined, () => Promise.resolve(false)])
      await expect(call(clientWith({ confirm }))).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(posted()).toBe(0)
  })

  it('is signed once `confirm` has seen and approved it', async () => {
    const confirm = vi.fn<(review: SigningReview) => boolean>(() => posted() === 0)
    await clientWith({ confirm }).admit(['edge'])
    const nodes = [{ name: 'edge', nodeId: pending, fingerprint: fingerprint(pending) }]
    expect(confirm.mock.calls).toMatchObject([[{ action: 'admit', nodes }]])
    expect(posted()).toBe(1)
  })

  it('is not needed to admit by fingerprint', async () => {
    const events: ClientEvent[] = []
    await clientWith().admit([fingerprint(pending)], { onEvent: (event) => events.push(event) })
    expect(events).toMatchObject([{ type: 'submitting' }, { type: 'admitted', node: { nodeId: pending } }])
    expect(posted()).toBe(1)
  })
})

it('a change needs a key', async () => {
  await expect(clientWith({ key: undefined }).pauseRollout()).rejects.toMatchObject({ code: 'ERR_USAGE' })
})

it('an invalid configuration is refused before the agent is contacted', async () => {
  const events: ClientEvent[] = []
  const applied = clientWith().applyConfig('muster: {controlplane: 3}', {
    onEvent: (event) => events.push(event),
  })
  await expect(applied).rejects.toMatchObject({ code: 'ERR_CONFIG_INVALID' })
  expect(events).toMatchObject([{ code: 'invalid-config', message: expect.stringContaining('controlplane') }])
  expect(site.agent.requests).toEqual([])
})

describe('an abort', () => {
  it('rejects a wait with its reason', async () => {
    site.agent.answer({ '/v1/status': statusFixture() })
    const stop = new AbortController()
    const waiting = clientWith().wait('ready', { signal: stop.signal, onEvent: () => stop.abort('enough') })
    await expect(waiting).rejects.toBe('enough')
  })

  it('ends one call that waits for ssh, and leaves the connection to the others', async () => {
    vi.stubEnv('PATH', site.ssh('sleep 1; exec sh -c "$last"'))
    try {
      await using client = clientWith({ host: 'remote' })
      const signal = AbortSignal.timeout(50)
      await expect(client.rolloutStatus({ signal })).rejects.toMatchObject({ name: 'TimeoutError' })
      expect(await client.rolloutStatus()).toEqual(site.rollout)
      expect(site.sshCalls).toBe(1)
    } finally {
      vi.unstubAllEnvs()
    }
  })
})

it('docs/reference/api.md has every method', () => {
  const methods = Object.getOwnPropertyNames(MusterClient.prototype).filter((name) => name !== 'constructor')
  expect(methods.filter((name) => !apiPage().includes(`| \`${name}(`))).toEqual([])
})
