// Proves what `muster spec` changes: one signed order on top of all others, or none, and what it says of them.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import type { SpecResource } from '../../src/api/resources.ts'
import { decodeStrict } from '../../src/core/model/codec.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import { signedStatementCodec } from '../../src/core/model/wire.ts'
import { statusFixture } from '../support/status-fixture.ts'
import { errorBody, FakeAgent, muster } from './fake-agent.ts'

const refusal = errorBody('ERR_ORDER_REFUSED', 'The request is refused.', 1)

describe('spec', () => {
  let agent: FakeAgent

  const network = newNetwork({ name: 'test' })
  const present: SpecResource = {
    apiVersion: 'muster/v1',
    kind: 'Spec',
    source: 'plan',
    networkId: 'ab'.repeat(32),
    epoch: 0,
    clusterId: 'cd'.repeat(16),
    level: 5,
    generation: 4,
    hash: '',
    operatorKey: network.operatorKey.publicKey,
    operatorSerial: 6,
    spec: defaultSpec,
    ordered: null,
  }
  let key: string
  /** The cluster after each order: the n-th one leaves this number of servers, under the next serial. */
  const afterOrders =
    (...servers: readonly number[]) =>
    (): SpecResource => {
      const orders = agent.requests.filter(({ method }) => method === 'POST').length
      const controlPlane = servers[orders - 1] ?? defaultSpec.controlPlane
      const operatorSerial = present.operatorSerial + orders
      return { ...present, generation: 4 + orders, operatorSerial, spec: { ...defaultSpec, controlPlane } }
    }

  beforeEach(async () => {
    agent = new FakeAgent()
    await agent.listen()
    key = join(agent.directory, 'operator.key')
    writeFileSync(key, network.operatorKey.privateKeyText)
    const body = { accepted: true, reason: 'HandedToVoters', message: 'the request was sent to the voters' }
    agent.answer({ '/v1/spec': present, '/v1/order': body, '/v1/status': statusFixture() })
  })

  afterEach(() => agent.close())

  it('set says which plan has the change, and is made again if another one came first', async () => {
    const order = { accepted: true, reason: 'HandedToVoters', message: 'sent' }
    const words = ['spec', 'set', 'controlPlane=5', '--operator-key', key]
    agent.answer({ '/v1/spec': afterOrders(5), '/v1/order': order })
    expect(await agent.run(...words)).toMatchObject({ code: 0, stderr: 'applied in plan generation 5\n' })
    agent.requests.length = 0
    agent.answer({ '/v1/spec': afterOrders(1, 5), '/v1/order': order })
    expect(await agent.run(...words)).toMatchObject({ code: 0, stderr: 'applied in plan generation 6\n' })
  })

  it('finds a change below another key in the new plan', async () => {
    const spec = { ...defaultSpec, k3s: { ...defaultSpec.k3s, disable: ['traefik'], tlsSan: ['other'] } }
    const isOrdered = (): boolean => agent.requests.some(({ method }) => method === 'POST')
    agent.answer({
      '/v1/spec': () => (isOrdered() ? { ...present, generation: 5, operatorSerial: 8, spec } : present),
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
    const ran = await agent.run('spec', 'set', 'k3s.disable=[traefik]', '--operator-key', key)
    expect(ran).toMatchObject({ code: 0, stderr: 'applied in plan generation 5\n' })
    expect(agent.requests.filter(({ method }) => method === 'POST')).toHaveLength(1)
  })

  it('apply is not: its file has all settings', async () => {
    const path = join(agent.directory, 'spec.yaml')
    writeFileSync(
      path,
      (await agent.run('spec', 'show')).stdout.replace('controlPlane: 3', 'controlPlane: 5'),
    )
    agent.answer({ '/v1/spec': afterOrders(1), '/v1/order': { accepted: true, reason: '', message: '' } })
    expect(await agent.run('spec', 'apply', path, '--operator-key', key)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('conflicts with a concurrent change'),
    })
  })

  it('show gives a file that diff and apply take back', async () => {
    const path = join(agent.directory, 'spec.yaml')
    writeFileSync(path, (await agent.run('spec', 'show')).stdout)
    expect(await agent.run('spec', 'diff', path)).toMatchObject({
      code: 0,
      stdout: '',
      stderr: 'no differences\n',
    })
    writeFileSync(path, readFileSync(path, 'utf8').replace('controlPlane: 3', 'controlPlane: 5'))
    expect((await agent.run('spec', 'diff', path)).stdout).toBe(
      'KEY            CURRENT   NEW\ncontrolPlane   3         5\n',
    )
    writeFileSync(path, (await agent.run('spec', 'show', '-o', 'yaml')).stdout)
    expect(await agent.run('spec', 'diff', path)).toMatchObject({ stdout: '' })
  })

  it('set signs exactly one order, with the next serial, that the operator key verifies', async () => {
    const conditions = [{ type: 'VotersQuorum', status: 'false', message: '', hint: '' }]
    agent.answer({ '/v1/spec': present, '/v1/order': { accepted: true }, '/v1/status': { conditions } })
    const ran = await agent.run(
      'spec',
      'set',
      'controlPlane=5',
      'k3s.disable=[traefik]',
      '--operator-key',
      key,
    )
    expect(ran).toMatchObject({ code: 3, stderr: expect.stringMatching(/^Pending: .*To withdraw it/s) })
    const order = agent.requests.filter(({ method }) => method === 'POST')
    expect(order).toHaveLength(1)
    const { signed } = JSON.parse(order[0]!.body) as { signed: string }
    const decoded = decodeStrict(signedStatementCodec, Buffer.from(signed, 'hex'))
    expect(decoded.signer).toBe(network.operatorKey.publicKey)
    expect(decoded.statement).toEqual({
      kind: 'spec',
      networkId: present.networkId,
      epoch: 0,
      clusterId: present.clusterId,
      serial: 7,
      bases: [expect.any(String)],
      spec: { ...defaultSpec, controlPlane: 5, k3s: { ...defaultSpec.k3s, disable: ['traefik'] } },
    })
  })

  it.each([
    [['spec', 'set', 'controlPlane=5'], 2, '--operator-key FILE'],
    [['spec', 'set', 'controlPlane=9', '--dry-run'], 4, '.controlPlane: expected an integer from 1 to 7'],
    [['spec', 'set', 'controlPlanes=5', '--dry-run'], 2, "no key 'controlPlanes'"],
    [
      ['spec', 'set', 'timers.dead_after=soon', '--dry-run'],
      2,
      "write, for example, 'timers.dead_after=30s'",
    ],
    [['spec', 'set', 'k3s.serverArgs.node-name=[a]', '--dry-run'], 4, 'muster sets this one itself'],
    [['spec', 'set', 'cluster_cidr=10.1.0.0/16', '--dry-run'], 2, "did you mean 'k3s.clusterCidr'?"],
    [['spec', 'set', '__proto__.x=5', '--dry-run'], 2, "no key '__proto__.x'"],
    [['spec', 'set', 'controlPlane', '--dry-run'], 2, 'KEY=VALUE'],
    [['spec', 'set', 'k3s.disable=[a', '--dry-run'], 2, "the value of 'k3s.disable' is not valid YAML\n"],
    [['spec', 'set', 'k3s.disable=traefik'], 2, "'k3s.disable' is a list: write 'k3s.disable=[traefik]'"],
    [['spec', 'set', 'k3s.serverArgs.v=2'], 2, "write 'k3s.serverArgs.v=[2]'"],
    [['spec', 'set', 'k3s.agentArgs.tls-san=[a]', '--dry-run'], 4, '.k3s.agentArgs.tls-san'],
    [['spec', 'set', 'k3s.agentArgs.node-label=[node-role.kubernetes.io/a=b]'], 4, 'kubectl label node'],
    [['spec', 'set', 'k3s.serverArgs.node-taint=[a=b]', '--dry-run'], 4, 'not a valid taint'],
    [['spec', 'set', 'k3s.clusterCidr=10.50.0.0/16', '--dry-run'], 1, 'this is fixed at bootstrap'],
  ])('%j orders nothing', async (words, code, message) => {
    expect(await agent.run(...words)).toMatchObject({
      code,
      stdout: '',
      stderr: expect.stringContaining(message),
    })
    expect(agent.requests.some(({ method }) => method === 'POST')).toBe(false)
  })

  it('set warns of a flag of k3s that looks mistyped', async () => {
    const ran = await agent.run('spec', 'set', 'k3s.agentArgs.node-lable=[tier=edge]', '--dry-run')
    expect(ran).toMatchObject({
      code: 0,
      stderr: "warning: unknown k3s flag 'node-lable': did you mean 'node-label'?\n",
    })
  })

  it('set warns of volumes that would be in memory', async () => {
    const warnings = async (path: string): Promise<string> =>
      (await agent.run('spec', 'set', `k3s.serverArgs.default-local-storage-path=[${path}]`, '--dry-run'))
        .stderr
    expect(await warnings('/srv/volumes')).toMatch(/^warning: .*install\.bind_mounts/)
    expect(await warnings('/var/lib/rancher/volumes')).toBe('')
  })

  it('set warns of a secret, which every machine could read, and takes it', async () => {
    const ran = await agent.run('spec', 'set', 'k3s.serverArgs.etcd-s3-secret-key=[swordfish]', '--dry-run')
    expect(ran.code).toBe(0)
    expect(ran.stdout).toMatch(/etcd-s3-secret-key .*\["\(hidden\)"\]/)
    expect(ran.stderr).toMatch(
      /^warning: the value of `--etcd-s3-secret-key` is a secret.*\nPut .*config\.yaml\.d/,
    )
    const other = await agent.run('spec', 'set', 'k3s.serverArgs.etcd-s3-config-secret=[name]', '--dry-run')
    expect(other.stderr).toBe('')
  })

  it('set takes the spelling and the times of a configuration file, and warns of an even control plane', async () => {
    const settings = [
      'control_plane=4',
      'timers.dead_after=1m',
      'timers.settleMs=90s',
      'timers.initTimeoutMs=5000',
    ]
    const ran = await agent.run('spec', 'set', ...settings, '--dry-run', '-o', 'json')
    expect(ran.stderr).toBe(
      'warning: controlPlane 4 is rounded down to 3: etcd needs an odd number of servers\n',
    )
    expect((JSON.parse(ran.stdout) as { items: object[] }).items).toMatchObject([
      { key: 'controlPlane', to: 4 },
      { key: 'timers.deadAfterMs', to: 60_000 },
      { key: 'timers.initTimeoutMs', to: 5_000 },
      { key: 'timers.settleMs', to: 90_000 },
    ])
  })

  it('apply refuses a file after which the settings have changed', async () => {
    const path = join(agent.directory, 'spec.yaml')
    for (const format of ['table', 'yaml', 'json']) {
      writeFileSync(path, (await agent.run('spec', 'show', '-o', format)).stdout)
      agent.answer({ '/v1/spec': { ...present, operatorSerial: 7 } })
      expect(await agent.run('spec', 'apply', path, '--dry-run')).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('after request 6, and request 7 has changed them'),
      })
      agent.answer({ '/v1/spec': present })
      expect(await agent.run('spec', 'apply', path, '--dry-run')).toMatchObject({ code: 0 })
    }
  })

  it.each<[string, (text: string) => string | Uint8Array]>([
    ['with a byte-order mark', (text) => `\uFEFF${text}`],
    ['in UTF-16', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['with line ends of Windows', (text) => text.replaceAll('\n', '\r\n')],
    ['with an empty line on top', (text) => `\n${text}`],
    ['with a remark on top', (text) => `# three servers suffice\n${text}`],
    ['with its first line indented', (text) => `  ${text}`],
  ])('apply refuses it %s too', async (_, save) => {
    const path = join(agent.directory, 'spec.yaml')
    agent.answer({ '/v1/spec': present })
    writeFileSync(path, save((await agent.run('spec', 'show')).stdout))
    expect(await agent.run('spec', 'apply', path, '--dry-run')).toMatchObject({ code: 0 })
    agent.answer({ '/v1/spec': { ...present, operatorSerial: 7 } })
    expect(await agent.run('spec', 'apply', path, '--dry-run')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('after request 6, and request 7 has changed them'),
    })
  })

  it('set is made on top of what was ordered before, carried out or not', async () => {
    const pending = { serial: 9, spec: { ...defaultSpec, controlPlane: 5 } }
    agent.answer({
      '/v1/spec': { ...present, ordered: pending },
      '/v1/order': { accepted: true, reason: '', message: '' },
      '/v1/status': statusFixture({
        conditions: [
          {
            type: 'VotersQuorum',
            status: 'false',
            reason: '',
            message: 'Only 1 of 3.',
            hint: '',
            since: 0,
          },
        ],
      }),
    })
    const ran = await agent.run('spec', 'set', 'k3s.disable=[traefik]', '--operator-key', key)
    expect(ran.stderr).toContain('only when the voters regain quorum. Only 1 of 3.')
    expect(ran.stderr).not.toContain('muster wait')
    const { signed } = JSON.parse(agent.requests.find(({ method }) => method === 'POST')!.body) as {
      signed: string
    }
    expect(decodeStrict(signedStatementCodec, Buffer.from(signed, 'hex')).statement).toMatchObject({
      serial: 10,
      spec: { controlPlane: 5, k3s: { disable: ['traefik'] } },
    })
  })

  it('what is text stays as it was written', async () => {
    const settings = ['k3s.version=1.30', "k3s.serverArgs.etcd-arg=['a.b']", 'k3s.serverArgs.v=[2]']
    const words = ['spec', 'set', ...settings, '--dry-run', '-o', 'json']
    expect(JSON.parse((await agent.run(...words)).stdout)).toMatchObject({
      items: [{ to: ['a.b'] }, { to: ['2'] }, { key: 'k3s.version', to: '1.30' }],
    })
  })

  it('diff reads stdin', async () => {
    const text = (await agent.run('spec', 'show')).stdout.replace('controlPlane: 3', 'controlPlane: 5')
    const ran = await muster(['spec', 'diff', '-'], { MUSTER_SOCKET: agent.socket }, text)
    expect(ran).toMatchObject({ code: 0, stdout: expect.stringMatching(/controlPlane +3 +5/) })
  })

  it('where no key can sign, that is said before one is asked for', async () => {
    agent.answer({ '/v1/spec': { ...present, operatorKey: 'none' } })
    for (const words of [
      ['spec', 'set', 'controlPlane=5'],
      ['node', 'remove', 'h3'],
    ])
      expect(await agent.run(...words)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining(
          'This cluster was bootstrapped with a token that has no operator key, so its spec cannot be changed and dead nodes cannot be removed.',
        ),
      })
  })

  it('refuses the key of another operator, and passes on a refusal of the voters', async () => {
    writeFileSync(key, newNetwork({ name: 'other' }).operatorKey.privateKeyText)
    expect(await agent.run('spec', 'set', 'controlPlane=5', '--operator-key', key)).toMatchObject({
      stderr: expect.stringContaining('is not an operator key of this cluster'),
    })
    writeFileSync(key, network.operatorKey.privateKeyText)
    agent.answer({ '/v1/spec': present, '/v1/order': { status: 409, body: refusal } })
    expect(await agent.run('spec', 'set', 'controlPlane=5', '--operator-key', key)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('The request is refused.'),
    })
  })
})
