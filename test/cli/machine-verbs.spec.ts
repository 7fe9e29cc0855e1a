// Proves what the commands about one machine send and print, with made-up answers of an agent: they wait until a node
// has left, and orders about a key or a silent machine are signed by the operator and name exactly one thing.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { decodeStrict } from '../../src/core/model/codec.ts'
import { signedStatementCodec } from '../../src/core/model/wire.ts'
import { statusFixture } from '../support/status-fixture.ts'
import { FakeAgent } from './fake-agent.ts'

const network = newNetwork({ name: 'site' })
const nodeId = '12D3KooWLcgHx88JxDXvxK4YZKSMimKG6PU7XD498t4YVkk5Cew5'
const silent = '12D3KooWNeHKzct89p4oG1PwJ7q12DGk8svE731whNuvTR4WGeid'
const identity = {
  apiVersion: 'muster/v1',
  kind: 'Identity',
  nodeId,
  boot: 'ab'.repeat(16),
  quarantine: 'the disk is in another machine',
  networkId: '11'.repeat(32),
  epoch: 0,
  clusterId: '22'.repeat(16),
  operatorKey: network.operatorKey.publicKey,
}
const accepted = { accepted: true, reason: 'Ok', message: 'it is done' }
const departed = (status: 'true' | 'false'): object =>
  statusFixture({
    conditions: [{ type: 'Departed', status, reason: '', message: '', hint: '', since: 0 }],
  })

let agent: FakeAgent
let key: string

beforeEach(async () => {
  agent = new FakeAgent()
  await agent.listen()
  key = join(agent.directory, 'operator.key')
  writeFileSync(key, network.operatorKey.privateKeyText)
})
afterEach(() => agent.close())

/** The one statement that was sent as an order. */
function ordered(): object {
  const posts = agent.requests.filter(({ method }) => method === 'POST')
  expect(posts.map(({ url }) => url)).toEqual(['/v1/order'])
  const { signed } = JSON.parse(posts[0]!.body) as { signed: string }
  const { statement, signer } = decodeStrict(signedStatementCodec, Buffer.from(signed, 'hex'))
  expect(signer).toBe(network.operatorKey.publicKey)
  return statement
}

describe('leave', () => {
  it('says goodbye and waits until the node is out', async () => {
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
    expect(await agent.run('node', 'leave')).toEqual({
      code: 0,
      stdout: '',
      stderr: 'it is done\nthis node has left the cluster\n',
    })
    const body = '{"cancel":false,"drainMs":300000}'
    expect(agent.requests.find(({ method }) => method === 'POST')).toMatchObject({
      method: 'POST',
      url: '/v1/leave',
      body,
    })
  })

  it('gives up with exit code 3 and says what is awaited', async () => {
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('false') })
    expect(await agent.run('node', 'leave', '--timeout', '1ms')).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('still waiting for machines 2/3'),
    })
  })

  it('passes on a refusal, and takes a goodbye back at once', async () => {
    const body = {
      code: 'ERR_ORDER_REFUSED',
      message: 'The request was refused: no spare.',
      hint: '',
      exitCode: 1,
    }
    agent.answer({ '/v1/leave': { status: 409, body } })
    expect(await agent.run('node', 'leave')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('no spare'),
    })
    agent.answer({ '/v1/leave': accepted })
    expect(await agent.run('node', 'leave', '--cancel')).toMatchObject({ code: 0, stderr: 'it is done\n' })
    expect(agent.requests.at(-1)?.body).toBe('{"cancel":true}')
  })
})

describe('identity keep', () => {
  it('signs an order for this start of this machine alone', async () => {
    agent.answer({ '/v1/identity': identity, '/v1/order': accepted })
    expect(await agent.run('identity', 'keep', '--operator-key', key)).toMatchObject({
      code: 0,
      stderr: 'it is done\n',
    })
    const { networkId, epoch, clusterId, boot } = identity
    expect(ordered()).toEqual({ kind: 'keep', networkId, epoch, clusterId, subject: nodeId, boot })
  })

  it('needs the key, but where there is none root decides', async () => {
    agent.answer({ '/v1/identity': identity })
    expect(await agent.run('identity', 'keep')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('--operator-key FILE'),
    })
    agent.answer({ '/v1/identity': { ...identity, operatorKey: 'none' }, '/v1/identity/keep': accepted })
    expect(await agent.run('identity', 'keep')).toMatchObject({ code: 0, stderr: 'it is done\n' })
  })

  it('does nothing where nothing is in doubt', async () => {
    agent.answer({ '/v1/identity': { ...identity, quarantine: null } })
    expect(await agent.run('identity', 'keep', '--operator-key', key)).toMatchObject({
      code: 0,
      stderr: 'this node is not quarantined\n',
    })
    expect(agent.requests.some(({ method }) => method === 'POST')).toBe(false)
  })
})

describe('remove', () => {
  const timers = { deadAfterMs: 300_000 }
  const spec = { ...identity, kind: 'Spec', operatorSerial: 0, generation: 4, spec: { timers } }
  const replacement = { nodeId, hostname: 'edge-3', name: 'edge-3-kk4cew5x', incarnation: 7 }
  const dead = { nodeId: silent, hostname: 'edge-3', name: 'edge-3', incarnation: 3, lastHeard: -12_000 }
  const members = { kind: 'MemberList', now: 0, items: [replacement, dead] }

  it('names the volumes of the dead node, also while the API is down', async () => {
    const items = [dead, replacement].map(({ name }) => ({ claim: 'shop/db', node: name }))
    agent.answer({
      '/v1/spec': spec,
      '/v1/members': members,
      '/v1/order': accepted,
      '/v1/status': { conditions: [] },
      '/v1/volumes': { source: 'cache', items },
    })
    expect(await agent.run('node', 'remove', silent, '--operator-key', key)).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/^warning: this strands .*: shop\/db on edge-3 \(as of/),
    })
  })

  it.each(['edge-3', silent, silent.slice(-8)])(
    'finds %s, signs an order for its last life alone, and ends when the plan lacks it',
    async (text) => {
      agent.answer({
        '/v1/spec': spec,
        '/v1/members': members,
        '/v1/order': accepted,
        '/v1/status': { conditions: [] },
      })
      expect(await agent.run('node', 'remove', text, '--operator-key', key)).toMatchObject({
        code: 0,
        stdout: '',
        stderr: expect.stringMatching(
          /edge-3 has been silent for 12s\. .* after 5m0s [^]*now delete its Kubernetes Node object\.\n$/,
        ),
      })
      const { networkId, epoch, clusterId } = identity
      expect(ordered()).toEqual({
        kind: 'remove',
        networkId,
        epoch,
        clusterId,
        subject: silent,
        incarnation: 3,
      })
    },
  )

  it('promises nothing without a majority of the voters', async () => {
    const lost = { type: 'VotersQuorum', status: 'false', message: 'Only 1 of 3.', hint: 'Recover.' }
    agent.answer({
      '/v1/spec': spec,
      '/v1/members': { ...members, items: [{ ...dead, role: 'worker' }] },
      '/v1/order': accepted,
      '/v1/status': { conditions: [lost] },
    })
    const { code, stderr } = await agent.run('node', 'remove', 'edge-3', '--operator-key', key)
    expect(code).toBe(3)
    expect(stderr).toMatch(/Pending: .* Only 1 of 3\.\nRecover\.\n.*switch the node on\.\n$/)
    expect(stderr).not.toContain('retire')
  })

  it.each([
    [['node', 'remove', 'edge-9', '--operator-key', 'k'], 'unknown node edge-9'],
    [['node', 'remove', 'edge-3'], '--operator-key FILE'],
  ])('%j orders nothing', async (words, message) => {
    agent.answer({ '/v1/spec': spec, '/v1/members': members })
    expect(await agent.run(...words)).toMatchObject({ code: 2, stderr: expect.stringContaining(message) })
    expect(agent.requests.some(({ method }) => method === 'POST')).toBe(false)
  })
})

describe('start --without', () => {
  const spec = { ...identity, kind: 'Spec', operatorSerial: 0, generation: -1 }
  const members = { kind: 'MemberList', now: 0, items: [{ nodeId: silent, hostname: 'h4' }] }

  it.each(['h4', silent, silent.slice(-8)])('finds %s and signs an order that names it', async (text) => {
    agent.answer({ '/v1/spec': spec, '/v1/members': members, '/v1/order': accepted })
    expect(await agent.run('start', '--without', text, '--operator-key', key)).toMatchObject({ code: 0 })
    expect(ordered()).toMatchObject({ kind: 'without', networkId: spec.networkId, without: [silent] })
  })

  it('where the network has no operator key, root decides', async () => {
    agent.answer({
      '/v1/spec': { ...spec, operatorKey: 'none' },
      '/v1/members': members,
      '/v1/start': accepted,
    })
    expect(await agent.run('start', '--without', 'h4')).toMatchObject({ code: 0, stderr: 'it is done\n' })
    expect(agent.requests.at(-1)?.body).toBe(JSON.stringify({ without: [silent] }))
  })

  it.each([
    [['start', '--without', 'h5', '--operator-key', 'k'], 'unknown node h5'],
    [['start', '--without', 'h4'], '--operator-key FILE'],
  ])('%j orders nothing', async (words, message) => {
    agent.answer({ '/v1/spec': spec, '/v1/members': members })
    expect(await agent.run(...words)).toMatchObject({ code: 2, stderr: expect.stringContaining(message) })
    expect(agent.requests.some(({ method }) => method === 'POST')).toBe(false)
  })
})
