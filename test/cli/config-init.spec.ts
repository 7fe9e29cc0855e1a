// Proves that `config init` writes a site's first file and its operator key, that machines take both, and that it replaces
// nothing and leaves nothing half done.
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Writable } from 'node:stream'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { inspectToken, readOperatorKey } from '../../src/client/operator.ts'
import { runCommandLine } from '../../src/cli/run.ts'
import { readConfig } from '../../src/config/index.ts'
import { muster } from './fake-agent.ts'

const sshKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGeFGp+u8Ir5ekTWLTEIEbnQhUXVJhp8VZeqk1fEgQ4E me: #1'

let directory: string
let site: string
let key: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-init-'))
  site = join(directory, 'site.yaml')
  key = join(directory, 'operator.key')
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

const init = (...words: readonly string[]): ReturnType<typeof muster> =>
  muster(['config', 'init', site, '--operator-key', key, ...words])

it('writes a file that every machine takes, and only its owner reads', async () => {
  const ran = await init('--machines', '5', '--with', 'iso', '--ssh-key', sshKey)
  expect([ran.code, ran.stdout]).toEqual([0, ''])
  for (const file of [site, key]) expect(statSync(file).mode & 0o777).toBe(0o600)
  const text = readFileSync(site, 'utf8')
  const { config, diagnostics } = readConfig([{ path: site, text }], 'machine')
  expect(diagnostics).toEqual([])
  expect(config?.machine.users[0]).toMatchObject({ name: 'admin', ssh_authorized_keys: [sshKey] })
  const token = /token: (\S+)/.exec(text)?.[1] ?? ''
  expect(inspectToken(token)).toMatchObject({
    bootstrap: { mode: 'expect', expect: 5 },
    operatorKey: (await readOperatorKey(key)).publicKey,
  })
  expect(config?.voucher).toMatch(/^muster-voucher1-/)
  expect(ran.stderr).toContain(`image inject muster.iso --config ${site}`)
  expect(ran.stderr).not.toContain(token)
})

it('leaves users and disks alone where a package brings muster', async () => {
  const ran = await init('--machines', '2', '--with', 'package')
  expect(ran.stderr).toContain(`install -D -m 600 ${site} /etc/muster/site.yaml`)
  expect(readFileSync(site, 'utf8')).not.toMatch(/^(users|install|hostname):/m)
  expect(readConfig([{ path: site, text: readFileSync(site, 'utf8') }], 'agent').diagnostics).toEqual([])
})

it('explains two machines, and writes the rule for a witness', async () => {
  const { stderr } = await init('--machines', '2', '--with', 'package', '--witness', '4GB')
  expect(stderr).toContain('one server and one worker')
  const hardware = (memoryGB: number) => () => ({ memoryGB, macs: [], devices: [] }) as never
  const text = readFileSync(site, 'utf8')
  const [small, large] = [4, 8].map(
    (size) => readConfig([{ path: site, text, hardware: hardware(size) }]).config!,
  )
  expect([small!.isWitness, large!.isWitness, large!.spec.controlPlane]).toEqual([true, undefined, 3])
  expect(inspectToken(large!.token!).bootstrap).toMatchObject({ expect: 3 })
})

it('says how to start the relay that it names', async () => {
  const { stderr } = await init('--machines', '2', '--with', 'package', '--relay', 'relay.example.org')
  expect(stderr).toContain(`relay key --config ${site} >> relay.keys`)
})

it('sizes the pod network for a large site, and `config validate` warns of one that is too small', async () => {
  await init('--machines', '300', '--with', 'package')
  const text = readFileSync(site, 'utf8')
  expect(text).toContain('cluster_cidr: 10.64.0.0/14')
  expect((await muster(['config', 'validate', site])).stderr).not.toContain('room for')
  writeFileSync(site, text.replace(/cluster_cidr: .*/, 'cluster_cidr: 10.42.0.0/16'))
  const { stdout, stderr } = await muster(['config', 'validate', site])
  expect(stdout + stderr).toMatch(/is for 3\d\d nodes, but the pod network 10.42.0.0\/16 has room for 256/)
})

it('asks at the terminal for what no flag says', async () => {
  const stdin = Object.assign(new PassThrough(), { isTTY: true })
  let asked = ''
  const answers = ['4', '', sshKey, 'tpm']
  const screen = new Writable({
    write: (chunk: Buffer, _, done) => {
      asked += chunk.toString()
      if (/\] $|\? $/.test(chunk.toString())) stdin.write(`${answers.shift()}\n`)
      done()
    },
  })
  const terminal = { stdin, stdout: new PassThrough(), stderr: screen, environment: {} }
  const words = ['config', 'init', site, '--operator-key', key]
  expect(await runCommandLine(words, terminal, new AbortController().signal)).toBe(0)
  expect(asked).toContain('How many machines will bootstrap the cluster? [3] ')
  expect(readFileSync(site, 'utf8')).toContain('bootstraps once 4 machines are up')
  expect(readFileSync(site, 'utf8')).toContain('  reboot: true\n  encrypt: tpm')
  expect(asked).toContain('--secure-boot keys')
})

it.each([
  [
    'what is missing without a terminal',
    ['--with', 'iso'],
    'cannot prompt without a terminal: pass --machines',
  ],
  [
    'an SSH key that is none',
    ['--machines', '3', '--with', 'iso', '--ssh-key', 'ssh-ed25519 AAAA'],
    'is not a public key',
  ],
  [
    'encryption without the OS',
    ['--machines', '3', '--with', 'package', '--encrypt', 'tpm'],
    'needs --with iso',
  ],
  ['a number that is none', ['--machines', 'three', '--with', 'package'], '--machines'],
])('refuses %s, and writes nothing', async (_, words, reason) => {
  const ran = await init(...words)
  expect(ran.code).not.toBe(0)
  expect(ran.stderr).toContain(reason)
  expect(readdirSync(directory)).toEqual([])
})

it.each(['site.yaml', 'operator.key'])('never replaces %s', async (name) => {
  writeFileSync(join(directory, name), 'precious')
  const ran = await init('--machines', '3', '--with', 'package')
  expect([ran.code, ran.stderr.includes('exists')]).toEqual([2, true])
  expect(readdirSync(directory)).toEqual([name])
  expect(readFileSync(join(directory, name), 'utf8')).toBe('precious')
})
