// Proves `--host`: what is about an agent runs here, with one ssh for all its requests, and signs here; what is about a
// machine runs there, ends with its connection, and gets no key. A program in place of `ssh` runs the far side on this
// machine, in a shell with a PATH of its own; test/lab/far.lab.ts does the same with a real sshd.
import { spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { delimiter, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { readDestination } from '../../src/client/ssh/destination.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import { statusFixture } from '../support/status-fixture.ts'
import { FakeAgent, muster } from './fake-agent.ts'

const main = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))

let agent: FakeAgent
/** Programs of this computer, and of the other machine. */
let here: string
let there: string
beforeEach(async () => {
  agent = new FakeAgent()
  await agent.listen()
  here = join(agent.directory, 'here')
  there = join(agent.directory, 'there')
  for (const directory of [here, there]) mkdirSync(directory)
  program(
    here,
    'ssh',
    `echo "$@" >>${agent.directory}/calls; for last; do :; done; echo Welcome; PATH=${there} exec sh -c "$last"`,
  )
  program(there, 'id', 'echo 0')
  for (const name of ['sh', 'sleep'])
    symlinkSync(spawnSync('which', [name]).stdout.toString().trim(), join(there, name))
  symlinkSync(process.execPath, join(there, 'node'))
  vi.stubEnv('PATH', [here, process.env['PATH']].join(delimiter))
})
afterEach(async () => {
  vi.unstubAllEnvs()
  await agent.close()
})

function program(directory: string, name: string, script: string): void {
  writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`)
  chmodSync(join(directory, name), 0o755)
}

const calls = (): readonly string[] =>
  readFileSync(join(agent.directory, 'calls'), 'utf8').match(/^-o ServerAlive.*$/gm) ?? []

describe('an address', () => {
  it.each([
    ['admin@192.0.2.7', ['admin@192.0.2.7']],
    ['my-alias', ['my-alias']],
    ['admin@h1:2222', ['-p', '2222', 'admin@h1']],
    ['me@corp@h1', ['me@corp@h1']],
    ['admin@[fd00::7]:22', ['-p', '22', 'admin@fd00::7']],
    ['[fe80::7%eth0]', ['fe80::7%eth0']],
    ['admin@fe80::7%eth0', ['admin@fe80::7%eth0']],
  ])('%s leads ssh there', (text, words) => {
    expect(readDestination(text).sshArguments).toEqual(words)
  })

  it.each(['', 'a b', '-v', '-v@h1', 'h1:0', 'h1:70000', 'h1:ssh', '[fd00::7', 'admin@'])(
    '%j is none',
    (text) => {
      expect(() => readDestination(text)).toThrow('--host must be an address such as')
    },
  )
})

describe('a command about an agent', () => {
  const network = newNetwork({ name: 'test' })

  it('reaches a machine whose only Node is in the executable of muster', async () => {
    agent.answer({ '/v1/status': statusFixture() })
    renameSync(join(there, 'node'), join(there, 'muster'))
    const ran = await agent.run('status', '--host', 'far', '--socket', agent.socket)
    expect([ran.code, ran.stderr]).toEqual([0, ''])
  })

  it('runs here, with one ssh, and only what is signed travels', async () => {
    const key = join(agent.directory, 'operator.key')
    writeFileSync(key, network.operatorKey.privateKeyText)
    const orders = (): number => agent.requests.filter(({ method }) => method === 'POST').length
    agent.answer({
      '/v1/spec': () => ({
        source: 'plan',
        networkId: 'ab'.repeat(32),
        epoch: 0,
        clusterId: 'cd'.repeat(16),
        generation: 4,
        level: 5,
        operatorKey: network.operatorKey.publicKey,
        operatorSerial: orders() * 3,
        spec: { ...defaultSpec, controlPlane: orders() > 0 ? 5 : 3 },
        ordered: null,
      }),
      '/v1/order': { accepted: true, reason: '', message: '' },
    })
    const words = ['--host', 'admin@far', 'spec', 'set', 'controlPlane=5', '--operator-key', key]
    expect(await agent.run(...words, '--socket', agent.socket)).toMatchObject({
      code: 0,
      stderr: 'applied in plan generation 4\n',
    })
    expect(orders()).toBe(1)
    expect(agent.requests.length).toBeGreaterThan(2)
    expect(calls()).toHaveLength(1)
    const sent = [
      readFileSync(join(agent.directory, 'calls'), 'utf8'),
      ...agent.requests.map(({ body }) => body),
    ]
    const secret = network.operatorKey.privateKeyText
    for (const text of sent) expect(text).not.toContain(secret.slice(secret.indexOf('-') + 1, -8))
  })

  it('finds the socket there, wherever --host stands, and watches it', async () => {
    agent.answer({ '/v1/status': statusFixture(), '/v1/watch': [statusFixture(), statusFixture()] })
    for (const words of [
      ['--host', 'far', 'status'],
      ['status', '--host=far'],
      ['status', '-o', 'json', '--host', 'far'],
    ])
      expect(await muster(words)).toMatchObject({
        code: 3,
        stderr: expect.stringContaining('Cannot reach the agent at far:/run/muster/agent.sock.'),
      })
    vi.stubEnv('MUSTER_SOCKET', agent.socket)
    expect(await muster(['status'], { MUSTER_HOST: 'far' })).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('Phase:'),
      stderr: '',
    })
    const stop = new AbortController()
    const watching = muster(['status', '--watch'], { MUSTER_HOST: 'far' }, '', stop.signal)
    await vi.waitFor(() => expect(agent.requests.some(({ url }) => url === '/v1/watch')).toBe(true), 20_000)
    stop.abort('SIGINT')
    expect(await watching).toMatchObject({ code: 1 })
  })

  it('gives a kubeconfig that works here, and the tunnel for it', async () => {
    const kubeconfig = 'clusters:\n- cluster:\n    server: https://10.144.1.1:6443\n  name: default\n'
    agent.answer({ '/v1/kubeconfig': { kubeconfig }, '/v1/status': statusFixture() })
    const words = ['kubeconfig', '--host', 'admin@far:222', '--socket', agent.socket]
    expect(await agent.run(...words)).toMatchObject({
      stdout: kubeconfig.replace('10.144.1.1', '127.0.0.1'),
      stderr: expect.stringContaining('keep it running: ssh -N -L 6443:127.0.0.1:6443 -p 222 admin@far\n'),
    })
    const apiAddress = { address: '192.0.2.10', held: true, holder: '' }
    const shared = kubeconfig.replace('10.144.1.1', '192.0.2.10')
    agent.answer({
      '/v1/kubeconfig': { kubeconfig: shared },
      '/v1/status': { ...statusFixture(), apiAddress },
    })
    expect(await agent.run(...words)).toMatchObject({ stdout: shared, stderr: '' })
  })

  it.each([
    ['kex_exchange_identification: read: Connection reset by peer', 0],
    ['Timeout, server far not responding.', 0],
    ['admin@far: Permission denied (publickey).', 1],
  ])('is waited for only if that can help: %s', async (failure, code) => {
    agent.answer({ '/v1/status': statusFixture({ phase: 'overlay' }) })
    renameSync(join(here, 'ssh'), join(here, 'later'))
    program(here, 'ssh', `[ -e "$0.ran" ] && exec later "$@"; : >"$0.ran"; echo '${failure}' >&2; exit 255`)
    expect(await muster(['--host', 'far', 'wait', 'overlay', '--socket', agent.socket])).toMatchObject({
      code,
    })
  })

  /** What is wrong, and how the error begins. */
  const troubles: readonly (readonly [code: string, message: string, make: () => void])[] = [
    [
      'ERR_SSH',
      'Cannot reach far over ssh: connect to host far port 22: Connection refused.',
      () => program(here, 'ssh', 'echo "ssh: connect to host far port 22: Connection refused" >&2; exit 255'),
    ],
    [
      'ERR_SSH',
      'Cannot reach far over ssh: Host key verification failed.',
      () => program(here, 'ssh', 'echo "Host key verification failed." >&2; exit 255'),
    ],
    ['ERR_HOST_MUSTER', 'muster is not installed on far.', () => rmSync(join(there, 'node'))],
    ['ERR_HOST_RIGHTS', 'become root on far: sh: ', () => becomeUser()],
    [
      'ERR_HOST_RIGHTS',
      'become root on far: sudo: a password is required.',
      () => {
        becomeUser()
        program(there, 'sudo', 'echo "sudo: a password is required" >&2; exit 1')
      },
    ],
  ]
  const becomeUser = (): void => program(there, 'id', 'echo 1000')

  it.each(troubles)('says why it does not work: %s, %s', async (code, message, make) => {
    make()
    const ran = await agent.run('status', '--host', 'far')
    expect(ran.code).toBe(1)
    expect(ran.stderr).toContain(`muster: ${message.startsWith('become') ? 'Cannot ' : ''}${message}`)
    expect(ran.stderr).toContain(`(${code})`)
  })

  it('does not wait for a machine that goes down as soon as it has answered', async () => {
    program(here, 'ssh', "echo 'muster relay'")
    expect(await agent.run('status', '--host', 'far')).toMatchObject({ code: 3 })
  }, 20_000)

  it('says that there is no ssh here', async () => {
    vi.stubEnv('PATH', there)
    expect(await agent.run('status', '--host', 'far')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('`ssh` is not installed on this computer'),
    })
  })
})

describe('a command about a machine', () => {
  const environment = (): NodeJS.ProcessEnv => ({ ...process.env, MUSTER_HOST: 'admin@far' })

  it('runs there as a whole, with its output and its exit code', () => {
    program(there, 'muster', `printf '%s|' "$@"; echo; echo trouble >&2; exit 3`)
    const words = ['machine', 'rollback', '--reason', "it's `bad`\n$HOME", '--no-drain']
    const ran = spawnSync(process.execPath, [main, ...words], { env: environment(), encoding: 'utf8' })
    expect(ran).toMatchObject({ status: 3, stderr: 'trouble\n' })
    expect(ran.stdout).toBe(`Welcome\n${words.join('|')}|\n`)
  })

  it('ends there when it is killed here', async () => {
    const mark = join(agent.directory, 'mark')
    program(
      there,
      'muster',
      `trap 'echo ended >${mark}.end; exit 1' TERM; echo $$ >${mark}; while :; do sleep 0.1; done`,
    )
    const child = spawn(process.execPath, [main, 'health', '--wait'], { env: environment(), stdio: 'ignore' })
    await vi.waitFor(() => expect(existsSync(mark)).toBe(true), 20_000)
    child.kill('SIGKILL')
    await vi.waitFor(() => expect(existsSync(`${mark}.end`)).toBe(true), 20_000)
    await sleep(200)
    expect(existsSync(`/proc/${readFileSync(mark, 'utf8').trim()}`)).toBe(false)
  })
})
