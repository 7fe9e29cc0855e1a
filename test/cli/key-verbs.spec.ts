// Proves the commands for operator keys: a passphrase is asked for at the terminal, once, without showing it, or read
// from a file; and who has a key without one never sees a question.
import { spawn } from 'node:child_process'
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import type { SpecResource } from '../../src/api/resources.ts'
import { decodeStrict } from '../../src/core/model/codec.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import { signedStatementCodec } from '../../src/core/model/wire.ts'
import { bundled } from '../support/bundled.ts'
import { FakeAgent, muster } from './fake-agent.ts'

const main = bundled(fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url)))
const [first, second] = ['correct horse', 'battery staple']

let directory: string
let key: string
let secret: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-key-'))
  key = join(directory, 'operator.key')
  secret = join(directory, 'passphrase')
  writeFileSync(secret, `${first}\n`)
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

/**
 * Runs muster at a terminal of its own, with stdin from a pipe, and types an answer after each question. Returns what the
 * terminal showed.
 */
function atTerminal(words: readonly string[], answers: readonly string[]): Promise<string> {
  const command = [process.execPath, main, ...words].map((word) => `'${word}'`).join(' ')
  const child = spawn('script', ['--quiet', '--return', '--command', `: | ${command}`, '/dev/null'])
  const waiting = [...answers]
  let shown = ''
  let answered = 0
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    shown += text
    const questions = shown.match(/: (?=\r?\n|$)/g)?.length ?? 0
    if (questions <= answered) return
    answered = questions
    child.stdin.write(waiting.shift() ?? '\u0003')
  })
  return new Promise((resolve) => {
    child.on('close', (code) => resolve(`${shown.replaceAll('\r', '')}exit ${code}`))
  })
}

describe('a passphrase', () => {
  it('is asked for at the terminal, without being shown, also where stdin is a pipe', async () => {
    const made = await atTerminal(['key', 'new', key, '--passphrase'], [`${first}\r`, `${first}\r`])
    expect(made).toMatch(/^New passphrase for .*: \nRepeat the passphrase: \n[0-9a-f]{64}\nexit 0$/)
    // With a letter too many that is taken back, and a line that begins anew.
    const typed = ['wrong\u0015correct horses\u007F\r', `${second}\r`, `${second}\r`]
    expect(await atTerminal(['key', 'passphrase', key], typed)).toContain('has the new passphrase\nexit 0')
    expect(await atTerminal(['key', 'passphrase', key, '--remove'], [`${first}\r`])).toContain(
      'it is incorrect.',
    )
    expect(await atTerminal(['key', 'passphrase', key, '--remove'], [`${second}\r`])).toContain(
      'has no passphrase\nexit 0',
    )
    expect(readFileSync(key, 'utf8')).toMatch(/^muster-operator1-/)
  })

  it('that is typed differently the second time, or not at all, changes nothing', async () => {
    await muster(['key', 'new', key])
    const before = readFileSync(key, 'utf8')
    const change = ['key', 'passphrase', key]
    expect(await atTerminal(change, [`${first}\r`, `${second}\r`])).toContain('the two entries do not match')
    expect(await atTerminal(change, ['\u0003'])).toContain('none was entered at a terminal')
    expect(await atTerminal(change, ['short\r'])).toContain('at least 8 characters')
    expect(readFileSync(key, 'utf8')).toBe(before)
  })

  it('comes from files in scripts', async () => {
    const made = await muster([
      'token',
      'new',
      '--expect',
      '3',
      '--operator-key',
      key,
      '--passphrase-file',
      secret,
    ])
    expect(made.code).toBe(0)
    expect(readFileSync(key, 'utf8')).toMatch(/^muster-operator-locked1-/)
    const shown = await muster(['key', 'show', key, '-o', 'json'])
    const { operatorKey } = JSON.parse(
      (await muster(['token', 'inspect', '-o', 'json'], {}, made.stdout)).stdout,
    ) as { operatorKey: string }
    expect(JSON.parse(shown.stdout)).toMatchObject({ publicKey: operatorKey, hasPassphrase: true })
    const other = join(directory, 'other')
    writeFileSync(other, second)
    const change = ['key', 'passphrase', key, '--passphrase-file']
    expect(await muster([...change, secret, '--new-passphrase-file', other])).toMatchObject({ code: 0 })
    expect(await muster([...change, secret, '--remove'])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('ERR_PASSPHRASE'),
    })
    expect(await muster([...change, other, '--remove'])).toMatchObject({ code: 0 })
    expect((await muster(['key', 'show', key])).stdout).toBe(`${operatorKey}\n`)
  })
})

describe('an order', () => {
  const network = newNetwork({ name: 'test' })
  let agent: FakeAgent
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
  const set = ['spec', 'set', 'controlPlane=5', '--operator-key']
  const orders = (): number => agent.requests.filter(({ method }) => method === 'POST').length

  beforeEach(async () => {
    agent = new FakeAgent()
    await agent.listen()
  })
  afterEach(() => agent.close())

  it('with a key that others can read is sent, with a warning', async () => {
    writeFileSync(key, network.operatorKey.privateKeyText)
    agent.answer({
      '/v1/spec': () => ({ ...present, spec: { ...defaultSpec, controlPlane: 5 } }),
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
    const order = [...set, key, '--socket', agent.socket]
    chmodSync(key, 0o644)
    expect((await muster(order)).stderr).not.toContain('warning')
    chmodSync(directory, 0o755)
    expect((await muster(order)).stderr).toContain(
      `every user of this machine can read ${key}, and sign requests with it. Run \`chmod 600 ${key}\`.`,
    )
    chmodSync(key, 0o600)
    expect((await muster(order)).stderr).not.toContain('warning')
  })

  it('that is made three times asks for the passphrase once', async () => {
    writeFileSync(key, network.operatorKey.privateKeyText)
    await muster(['key', 'passphrase', key, '--new-passphrase-file', secret])
    // Two others come first.
    agent.answer({
      '/v1/spec': () => {
        const spec = { ...defaultSpec, controlPlane: orders() < 3 ? 1 : 5 }
        return { ...present, generation: 4 + orders(), operatorSerial: 6 + orders(), spec }
      },
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
    const shown = await atTerminal([...set, key, '--socket', agent.socket], [`${first}\r`])
    expect(shown).toMatch(/^[^:]*Passphrase for [^:]*: \napplied in plan generation 7\nexit 0$/)
    expect(orders()).toBe(3)
  })

  it('that takes several signatures asks for the passphrase once', async () => {
    writeFileSync(key, network.operatorKey.privateKeyText)
    await muster(['key', 'passphrase', key, '--new-passphrase-file', secret])
    const operators = [network.operatorKey.publicKey]
    const items = ['h1', 'h2'].map((name) => ({ nodeId: name, role: 'worker' }))
    agent.answer({
      '/v1/access': () => ({
        admission: orders() > 0 ? 'approve' : 'open',
        level: 5,
        operators,
        serial: 0,
        applied: orders(),
        secret: '',
        banned: [],
      }),
      '/v1/members': { items },
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
    const admission = ['admission', 'approve', '--operator-key', key, '--socket', agent.socket]
    const shown = await atTerminal(admission, [`${first}\r`])
    expect(shown).toMatch(/^[^:]*Passphrase for [^:]*: \nadmission is approve: [^\n]+\nexit 0$/)
    expect(JSON.parse(agent.requests.find(({ method }) => method === 'POST')!.body).tickets).toHaveLength(2)
  })

  it('is signed by any key that the cluster knows, and another one is refused before its passphrase is asked for', async () => {
    await muster(['key', 'new', key, '--passphrase-file', secret])
    const publicKey = (await muster(['key', 'show', key])).stdout.trim()
    agent.answer({
      '/v1/spec': () => ({ ...present, operatorSerial: 6 + orders() }),
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
    const stranger = await agent.run(...set, key)
    expect(stranger.stderr).toContain(`${key} is not an operator key of this cluster`)
    expect(orders()).toBe(0)
    const operators = [present.operatorKey, publicKey]
    agent.answer({
      '/v1/spec': () => ({
        ...present,
        operators,
        operatorSerial: 6 + orders(),
        spec: { ...defaultSpec, controlPlane: orders() > 0 ? 5 : 3 },
      }),
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
    expect(await agent.run(...set, key, '--passphrase-file', secret)).toMatchObject({ code: 0 })
    const { signed } = JSON.parse(agent.requests.find(({ method }) => method === 'POST')!.body) as {
      signed: string
    }
    expect(Buffer.from(signed, 'hex').includes(publicKey)).toBe(true)
  })

  it('takes the right to sign from a key whose file is lost, by the beginning that `access` shows', async () => {
    writeFileSync(key, network.operatorKey.privateKeyText)
    const lost = 'ab'.repeat(32)
    const operators = [lost, network.operatorKey.publicKey]
    agent.answer({
      '/v1/access': () => ({
        self: { isLetIn: true },
        ...{ admission: 'open', guests: [], banned: [], vouchers: [], secret: '', now: 0 },
        ...{ networkId: 'ab'.repeat(32), epoch: 0, clusterId: 'cd'.repeat(16), level: 5 },
        ...{
          operators: orders() > 0 ? [network.operatorKey.publicKey] : operators,
          serial: 0,
          applied: orders(),
        },
      }),
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
    const shown = /ababab\S+/.exec((await agent.run('access')).stdout)?.[0]
    expect(await agent.run('operator', 'remove', 'cdcdcdcd', '--operator-key', key)).toMatchObject({
      code: 1,
    })
    expect(await agent.run('operator', 'remove', 'cd'.repeat(32), '--operator-key', key)).toMatchObject({
      code: 2,
    })
    expect(orders()).toBe(0)
    expect(
      await agent.run('operator', 'remove', shown!.replace(/\W+$/, ''), '--operator-key', key),
    ).toMatchObject({
      // This agent does not answer the rotation that follows.
      code: 3,
      stderr: expect.stringMatching(/has 1 operator key\n.*the token may still be valid/),
    })
    const { signed } = JSON.parse(agent.requests.find(({ method }) => method === 'POST')!.body) as {
      signed: string
    }
    expect(decodeStrict(signedStatementCodec, Buffer.from(signed, 'hex')).statement).toMatchObject({
      kind: 'access',
      operators: [network.operatorKey.publicKey],
    })
  })
})
