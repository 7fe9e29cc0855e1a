// Proves that `muster init` makes a complete folder or nothing, and that commands in it need no flags for its files.
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { runCommandLine } from '../../src/cli/run.ts'
import { createFolder } from '../../src/client/folder/create.ts'
import { tokenOf, tokenPrimitives } from '../../src/components/keys.ts'
import { formatToken } from '../../src/core/token/text.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { tokensOf, usableConfig, writePending } from '../../src/client/folder/tokens.ts'
import { FakeAgent, muster, type Ran } from './fake-agent.ts'
import { sshKey } from './sites.ts'

let directory: string
let site: SiteFolder
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-init-'))
  site = new SiteFolder(join(directory, 'shop'))
})
afterEach(() => rmSync(directory, { recursive: true }))

const init = (...flags: readonly string[]): Promise<Ran> =>
  muster(['init', site.directory, '--machines', '3', '--ssh-key', sshKey, ...flags])
const inFolder = (...words: readonly string[]): Promise<Ran> => muster(words, { MUSTER_SITE: site.directory })
const read = (path: string): string => readFileSync(path, 'utf8')

function answering(typed: string): Promise<number> {
  const stdin = Object.assign(new PassThrough().end(typed), { isTTY: true })
  const terminal = { stdin, stdout: new PassThrough(), stderr: new PassThrough(), environment: {} }
  return runCommandLine(['init', site.directory], terminal, new AbortController().signal)
}

it('makes private files, and by default erases nothing and has k3s', async () => {
  expect(await init()).toMatchObject({ code: 0, stderr: expect.not.stringContaining('warning') })
  for (const file of ['config', 'operatorKey', 'imageKey'] as const)
    expect(statSync(site.path(file)).mode & 0o077).toBe(0)
  expect(site.settings()).toEqual({ name: 'shop', k3s: expect.stringMatching(/^v1\./) })
  expect(read(site.path('config'))).not.toContain('wipe')
  expect(SiteFolder.around(join(site.directory, 'secrets'))).toEqual(site)
  expect(SiteFolder.around(directory)).toBeUndefined()
})

it("pins an account's keys, and takes no placeholder", async () => {
  await using server = createServer((_, response) => response.end(`${sshKey} today\n`)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  expect((await init('--ssh-key', 'github:NAME')).stderr).toContain('has the placeholder NAME')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/owner.keys`
  expect((await init('--ssh-key', url)).stderr).toContain(`may log in:\n  ${sshKey} today`)
  expect(read(site.path('config'))).toMatch(/^(?![^]*owner\.keys)[^]* today"/)
})

it('asks its questions, and repeats one whose answer is unclear', async () => {
  expect(await answering('1\nnone\nyes\nalways\n\nno\nhttps://ntfy.sh/shop\n\nnone\n')).toBe(0)
  expect(read(site.path('config'))).toMatch(/alerts:.*\n +webhook_url: "https:..ntfy.sh.shop"\n$/)
  expect(read(site.path('config'))).toMatch(/wipe: foreign.*\n +nousers: true/)
  expect(site.settings().k3s).toBe('none')
})

it('writes nothing if the answers end early', async () => {
  expect(await answering('3\n')).toBe(2)
  expect(readdirSync(directory)).toEqual([])
})

it.each(['config validate', 'config show', 'key show', 'token inspect', 'relay key'])(
  '`%s` needs no flag',
  async (line) => {
    await init('--api-address', '192.0.2.10', '--operator-key', join(directory, 'elsewhere.key'))
    expect(await inFolder(...line.split(' '))).toMatchObject({ code: 0 })
  },
)

it.each(['node leave', 'identity keep', 'machine slots'])('`%s` does not pick a machine', async (line) => {
  await init()
  expect(await inFolder(...line.split(' '))).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('is about one node'),
  })
})

it('overwrites no folder and no key', async () => {
  await init()
  const path = site.path('operatorKey')
  const key = read(path)
  expect((await init()).stderr).toContain('ERR_SITE_EXISTS')
  site = new SiteFolder(join(directory, 'other'))
  expect((await init('--operator-key', path)).stderr).toContain('never overwritten')
  expect([read(path), readdirSync(directory)]).toEqual([key, ['shop']])
})

it.each([
  ['--k3s', '1.36'],
  ['--base', 'missing.iso'],
  ['--base', 'https://me:secret@example.com/a.base'],
  ['--base', 'https://example.com/a.base?signature=secret'],
  ['--signing-key', 'missing.pem'],
  ['--api-address', 'x y'],
  ['--name', 'n'.repeat(300)],
])('refuses a bad %s, and leaves nothing', async (...flags) => {
  const { code, stderr } = await init(...flags)
  expect(code).not.toBe(0)
  expect(stderr).not.toMatch(/^ +at /m)
  expect(readdirSync(directory)).toEqual([])
})

it.each(['no space left', 'Ctrl-C'])('keeps only what was there after %s', async (mishap) => {
  mkdirSync(join(site.directory, '.git'), { recursive: true })
  const stop = new AbortController()
  const writeKeys = async (): Promise<void> => {
    if (mishap !== 'Ctrl-C') throw new Error(mishap)
    stop.abort(new Error(mishap))
  }
  await expect(
    createFolder(site, { settings: { name: 'shop' }, config: '', writeKeys }, stop.signal),
  ).rejects.toThrow(mishap)
  expect(readdirSync(site.directory)).toEqual(['.git'])
})

it('adopts a site with its keys, and makes none', async () => {
  await init()
  const [whole, part] = [new SiteFolder(join(directory, 'a')), new SiteFolder(join(directory, 'b'))]
  const files = ['--config', site.path('config'), '--operator-key', site.path('operatorKey')]
  await muster(['init', whole.directory, ...files, '--signing-key', site.path('imageKey')])
  for (const file of ['config', 'operatorKey', 'imageKey'] as const)
    expect(read(whole.path(file))).toBe(read(site.path(file)))
  expect((await muster(['init', part.directory, ...files])).stderr).toContain('no --signing-key')
  expect(existsSync(part.path('imageKey'))).toBe(false)
})

it.each([
  ['replaces the voucher', ''],
  ['adds a voucher', / +voucher: .*\n/],
])('%s, and keeps the comments', async (_, removed) => {
  await init()
  writeFileSync(site.path('config'), `${read(site.path('config')).replace(removed, '')}# mine\n`)
  const { stdout } = await inFolder('voucher', 'new', '--machines', '9')
  expect(usableConfig(site)).toMatchObject({
    path: site.path('config'),
    voucher: stdout.trim(),
    text: expect.stringContaining('# mine'),
  })
})

it("prints a node's configuration with the folder's newer voucher", async () => {
  await init()
  await using cleanup = new AsyncDisposableStack()
  const agent = cleanup.adopt(new FakeAgent(), (each) => each.close())
  await agent.listen()
  agent.answer({
    '/v1/spec': {},
    '/v1/site-config': { text: read(site.path('config')) },
    '/v1/token': { token: (await tokensOf(site))[0] },
  })
  const { stdout: voucher } = await inFolder('voucher', 'new', '--machines', '9')
  expect(voucher).not.toBe('')
  expect((await inFolder('config', 'site', '--socket', agent.socket)).stdout).toContain(voucher)
})

it('still has the token after a shell has emptied site.yaml', async () => {
  await init()
  const tokens = await tokensOf(site)
  writeFileSync(site.path('config'), '')
  expect(await tokensOf(site)).toEqual(tokens)
})

it('puts no token on an ISO while its rotation is undecided', async () => {
  await init()
  await writePending(site, { tokens: [], isOpen: true })
  const { stderr } = await inFolder('image', 'inject', 'missing.iso', '--config', site.path('config'))
  expect(stderr).toContain('ERR_SITE_PENDING')
})

it('follows the Secure Boot keys that replace its own', async () => {
  await init()
  await inFolder('image', 'keys', '--microsoft', 'none')
  const [first, second] = [site.path('secureBoot'), join(site.directory, 'secrets/next')]
  await inFolder('image', 'keys', second, '--replaces', first, '--microsoft', 'none')
  expect([existsSync(first), site.existing('secureBoot')]).toEqual([true, second])
})

it.each(['operator.pem', 'site.yaml'])('puts no key into %s of the folder', async (name) => {
  expect((await init('--operator-key', join(site.directory, name))).stderr).toContain('must end in .key')
})

it('asks the agent that a flag names for the site of a voucher', async () => {
  await init()
  const socket = join(directory, 'missing.sock')
  expect(await inFolder('voucher', 'new', '--machines', '9', '--socket', socket)).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining(socket),
  })
})

it('the folder of a site without an operator key works, and gives Git no secrets', async () => {
  const { token } = newNetwork({ name: 'shop' })
  const keyless = formatToken({ ...tokenOf(token), operatorKey: 'none' }, tokenPrimitives)
  const config = `#cloud-config\nmuster: { token: ${keyless} }\n`
  expect(await muster(['init', site.directory, '--config', '-'], {}, config)).toMatchObject({ code: 0 })
  expect(await inFolder('config', 'validate')).toMatchObject({
    code: 0,
    stderr: expect.not.stringContaining('Git'),
  })
  expect([site.existing('vault'), site.existing('sharedConfig')]).toEqual([undefined, undefined])
})
