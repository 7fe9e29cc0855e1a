// Proves that with `--host` the operator key signs only what was typed, shown, or bound to the settings that the cluster
// really has. The command line is the real one, a script stands in for ssh, and the agent lies.
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { fingerprint } from '../../src/client/admission.ts'
import { inspectToken, newNetwork } from '../../src/client/operator.ts'
import { runCommandLine } from '../../src/cli/run.ts'
import { digest } from '../../src/components/keys.ts'
import { decodeStrict } from '../../src/core/model/codec.ts'
import type { SettingsRequest } from '../../src/core/model/settings.ts'
import { settingsDigest } from '../../src/core/model/settings.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import { signedStatementCodec } from '../../src/core/model/wire.ts'
import { virtualId } from '../support/virtual-cluster.ts'
import { FakeAgent } from './fake-agent.ts'

const { token, operatorKey } = newNetwork({ name: 'site' })
const own = operatorKey.publicKey
const foreign = 'ff'.repeat(32)
const spec = {
  ...defaultSpec,
  k3s: { ...defaultSpec.k3s, serverArgs: { 'kube-apiserver-arg': ['not-typed=1'] } },
}
const image = { id: 'b1'.repeat(32), version: '0.3.0', pieces: 'b2'.repeat(32), bytes: 1, k3sVersion: '' }
const pace = { workers: 1, isShare: false, window: null, check: 'echo \u202Enot-typed' }
const reported = {
  access: { kind: 'access', serial: 1, admission: 'open', operators: [own, foreign], secret: '' },
  spec: { kind: 'spec', serial: 1, spec },
  rollout: { kind: 'rollout', serial: 1, image, config: null, pace, isPaused: true, without: [] },
} as const

let agent: FakeAgent
let key: string
/** What the agent says besides, or instead. */
let says: Record<string, unknown>
const posted = (): readonly string[] =>
  agent.requests.flatMap(({ url, body }) => (url === '/v1/order' ? [JSON.parse(body).signed] : []))

const decoded = (hex: string) => decodeStrict(signedStatementCodec, Buffer.from(hex, 'hex')).statement
const lastRequest = () => decoded(posted().at(-1)!)

beforeEach(async () => {
  agent = new FakeAgent()
  await agent.listen()
  key = join(agent.directory, 'operator.key')
  writeFileSync(key, `${operatorKey.privateKeyText}\n`, { mode: 0o600 })
  const bin = join(agent.directory, 'bin')
  mkdirSync(bin)
  writeFileSync(join(bin, 'ssh'), '#!/bin/sh\nfor last; do :; done\nexec sh -c "$last"\n')
  chmodSync(join(bin, 'ssh'), 0o755)
  vi.stubEnv('PATH', `${bin}:${process.env['PATH']}`)
  says = {}
  const answer = (resource: object) => () => ({
    networkId: 'ab'.repeat(32),
    epoch: 0,
    clusterId: 'cd'.repeat(16),
    generation: 5,
    level: 5,
    operatorKey: own,
    operators: [own],
    applied: 1,
    operatorSerial: 1,
    ...resource,
    ...says,
    // Each request is applied immediately, so that no command waits.
    ...(posted().length > 0
      ? { ...lastRequest(), applied: 9, operatorSerial: 9, spec: { ...spec, controlPlane: 5 } }
      : {}),
  })
  const guests = [{ nodeId: virtualId(2), hostname: 'new', fingerprint: fingerprint(virtualId(1)) }]
  agent.answer({
    '/v1/access': answer({ ...reported.access, self: { nodeId: virtualId(0) }, guests, banned: [] }),
    '/v1/spec': answer({ source: 'plan', spec, ordered: null }),
    '/v1/rollout': answer({ ...reported.rollout, items: [], state: 'going', message: '', hint: '' }),
    '/v1/status': () => ({ plan: answer({})(), conditions: [] }),
    '/v1/members': { items: [{ nodeId: virtualId(3), name: virtualId(3), role: 'worker' }] },
    '/v1/token': () => ({ token: says['token'] ?? token }),
    '/v1/order': { accepted: true, message: '' },
  })
})
afterEach(async () => {
  vi.unstubAllEnvs()
  await agent.close()
})

/** @param typed what a person types at the terminal; undefined: a script runs the command */
async function run(words: string, typed?: string) {
  agent.requests.length = 0
  const [stdout, stderr] = [new PassThrough(), new PassThrough()]
  const stdin = Object.assign(Readable.from([typed ?? '']), { isTTY: typed !== undefined })
  const argv = ['--host', 'admin@far', ...words.split(' '), '--socket', agent.socket, '--operator-key', key]
  const code = await runCommandLine(
    argv,
    { stdin, stdout, stderr, environment: {} },
    new AbortController().signal,
  )
  const signed = posted().map(decoded)
  return {
    code,
    signed,
    request: signed.at(-1) as SettingsRequest,
    stdout: `${stdout.read()}`,
    shown: `${stderr.read()}`,
  }
}

describe.each([
  ['token rotate', reported.access, foreign],
  ['spec set controlPlane=5', reported.spec, 'not-typed=1'],
  ['rollout resume', reported.rollout, String.raw`echo \u{202e}not-typed`],
])('%s', (words, settings, untyped) => {
  it('is bound to the settings that the node reported', async () => {
    const { request, shown } = await run(words, '')
    expect(request.bases).toEqual([settingsDigest(settings, { digest })])
    expect(shown).not.toContain('Sign this?')
  })

  it('shows what it repeats if the node reports no cluster, and signs only after a yes at a terminal', async () => {
    says = { clusterId: '' }
    expect((await run(words)).shown).toContain(untyped)
    for (const typed of [undefined, '\n', ''])
      expect(await run(words, typed)).toMatchObject({
        code: 1,
        signed: [],
        shown: expect.stringContaining('ERR_NOT_CONFIRMED'),
      })
    expect((await run(words, 'y\n')).request).not.toHaveProperty('bases')
  })
})

it.each([
  'rollout start --image missing.tar',
  'rollout start --image oci:registry.example.com/os:stable --follow',
  'rollout start --image missing.tar --dry-run',
  'rollout delegate --repository oci:registry.example.com/os',
  'rollout resume',
  'rollout restart',
  'spec set controlPlane=5',
  'token rotate',
  'node admit new',
  'recover --yes',
])('`%s` leaves a site below level 5 as it is, and names the step that comes first', async (words) => {
  says = { level: 4 }
  const { code, shown } = await run(words)
  expect(shown).toMatch(
    /at protocol level 4.* First upgrade every node to muster 0\.5\.0, and bring back or remove/,
  )
  expect(code).toBe(1)
  expect(agent.requests.filter(({ method }) => method !== 'GET')).toEqual([])
})

it('a request builds on a pending one only if this key signed that', async () => {
  const [first] = (await run(`operator remove ${foreign} --keep-keys`)).signed as [SettingsRequest]
  const [pending = ''] = posted()
  says = { serial: 2, operators: [own], pending }
  const { request } = await run('token rotate', '')
  expect(request).toMatchObject({ serial: 3, operators: [own] })
  expect(request.bases).toEqual([...first.bases!, settingsDigest(first, { digest })])
  // Other settings than those of the pending request, and a pending request with another content.
  const [ours, other] = ['cd', 'ce'].map((byte) => byte.repeat(16)) as [string, string]
  const altered = pending.replace(Buffer.from(ours).toString('hex'), Buffer.from(other).toString('hex'))
  for (const lie of [
    { operators: [own, foreign] },
    { pending: altered, clusterId: other },
    { pending: undefined },
  ]) {
    says = { serial: 2, operators: [own], pending, ...lie }
    expect(await run('token rotate', '\n')).toMatchObject({ code: 1, signed: [] })
  }
})

it('a setting with a question mark is shown, because no request can be bound to it', async () => {
  says = { pace: { ...pace, check: 'ls /not-typed?' } }
  const shown = expect.stringContaining('ls /not-typed?')
  expect(await run('rollout resume', '\n')).toMatchObject({ code: 1, signed: [], shown })
})

it('a node that reports the defaults, or the highest serial, gets no signature unseen', async () => {
  for (const words of ['spec set controlPlane=5', 'admission open']) {
    says = { clusterId: '', spec: defaultSpec, operators: [own], admission: 'approve' }
    expect(await run(words, '\n')).toMatchObject({ code: 1, signed: [] })
    says = { clusterId: '', serial: 2 ** 53 - 2, operatorSerial: 2 ** 53 - 2 }
    expect(await run(words)).toMatchObject({ code: 1, signed: [] })
  }
})

it('the new token names an operator key of the cluster, whatever token the node reported', async () => {
  says = { token: newNetwork({ name: 'site' }).token }
  expect(inspectToken((await run('token rotate')).stdout).operatorKey).toBe(own)
})

describe('a node is admitted', () => {
  it('by the fingerprint that this computer computes', async () => {
    expect(await run(`node admit ${fingerprint(virtualId(1))}`)).toMatchObject({ code: 2, signed: [] })
    expect((await run(`node admit ${fingerprint(virtualId(2))}`, '')).signed).toMatchObject([
      { subject: virtualId(2) },
    ])
  })

  it.each([
    ['node admit new', 2],
    ['admission approve', 3],
  ])('by `%s` only after its fingerprint was shown', async (words, index) => {
    const shown = expect.stringContaining(fingerprint(virtualId(index)))
    expect(await run(words, '\n')).toMatchObject({ code: 1, signed: [], shown })
  })
})
