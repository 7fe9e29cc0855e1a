// Proves that merging a site into the user's kubeconfig harms nothing that is in it.
import { lstatSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { parse } from 'yaml'
import { mergeKubeconfig } from '../../src/client/merge-kubeconfig.ts'

let home: string
let path: string
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'muster-merge-'))
  path = join(home, 'config')
})
afterEach(() => rmSync(home, { recursive: true }))

const own = `# At work
clusters:
- name: shop
  cluster:
    server: https://work.example
users: null
current-context: work
`

const read = (file = path): string => readFileSync(file, 'utf8')

function merge(key = 'KEY1', networkId = 'aa', KUBECONFIG = path): ReturnType<typeof mergeKubeconfig> {
  const given = {
    clusters: [{ cluster: { server: 'https://192.0.2.7:6443' } }],
    users: [{ user: { 'client-key-data': key, exec: { command: 'program' } } }],
  }
  return mergeKubeconfig(JSON.stringify(given), { name: 'shop', networkId }, { HOME: home, KUBECONFIG })
}

it('creates a private ~/.kube/config that names no program', async () => {
  await merge('KEY1', 'aa', '')
  const file = join(home, '.kube/config')
  expect(statSync(file).mode & 0o077).toBe(0)
  expect(parse(read(file))).toMatchObject({ kind: 'Config', 'current-context': 'shop' })
  expect(read(file)).not.toContain('exec')
})

it('keeps comments, a link, and clusters of the same name', async () => {
  writeFileSync(join(home, 'real'), own)
  symlinkSync('real', path)
  expect(await merge()).toEqual({ path, context: 'shop-2', previous: 'work' })
  expect(await merge('KEY2', 'bb')).toMatchObject({ context: 'shop-3' })
  expect(read()).toContain(own.slice(0, own.indexOf('users')))
  expect(lstatSync(path).isSymbolicLink()).toBe(true)
})

it("renews its entries, and keeps the context's new name and namespace", async () => {
  await merge()
  const edited = read()
    .replace('name: shop\n  context:', 'name: mine\n  context:\n    namespace: till')
    .replace('current-context: shop', 'current-context: mine')
  writeFileSync(path, edited)
  await merge('KEY2')
  expect(read()).toBe(edited.replace('KEY1', 'KEY2'))
})

it('follows the order of several files, and keeps JSON as JSON', async () => {
  const first = join(home, 'first')
  writeFileSync(first, '{"current-context": "work"}')
  await merge()
  await merge('KEY2', 'aa', `${first}:${path}`)
  expect(JSON.parse(read(first))).toEqual({ 'current-context': 'shop' })
  expect(read()).toContain('KEY2')
})

it.each(['clusters: [', 'a note', 'clusters: 3'])('leaves %j as it is', async (text) => {
  writeFileSync(path, text)
  await expect(merge()).rejects.toMatchObject({ code: 'ERR_KUBECONFIG' })
  expect(read()).toBe(text)
})

it("respects kubectl's lock", async () => {
  writeFileSync(`${path}.lock`, '')
  await expect(merge()).rejects.toThrow('locked')
  expect(read(`${path}.lock`)).toBe('')
})
