import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { openInRegistry } from '../../../src/os/install/registries.ts'
import { MockRegistry } from '../registry/mock.ts'

/** A registry that demands a login, and records those that it gets. */
async function recordingRegistry() {
  const registry = await MockRegistry.start()
  onTestFinished(() => registry[Symbol.asyncDispose]())
  const logins = new Set<string>()
  registry.intercept = ({ headers: { authorization } }, response) => {
    if (authorization !== undefined) logins.add(atob(authorization.replace('Basic ', '')))
    response.writeHead(authorization ? 404 : 401, { 'www-authenticate': 'Basic realm="a"' }).end()
    return true
  }
  return { host: registry.host, logins }
}

/** Why a machine with these files cannot open an image there. */
function pull(host: string, files: Readonly<Record<string, string>>): Promise<unknown> {
  const root = mkdtempSync(join(tmpdir(), 'muster-login-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  for (const [path, text] of Object.entries({ 'run/muster/boot.json': '{}', ...files })) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return openInRegistry(`oci:${host}/os:1`, { root }).catch((error: unknown) => error)
}

const site = 'etc/muster/site.yaml'
const both = `install: {registry-auth: {username: installer, password: 0123}}\nupgrade: {registry-auth: {auth: ${btoa('node:a:b')}}}`
const inFile = 'upgrade: {registry-auth: {file: /etc/login.yaml}}'

it.each([
  ['installer:0123', { [site]: both, 'run/muster/live': '' }],
  ['node:a:b', { [site]: both }],
  ['filed:007', { [site]: inFile, 'etc/login.yaml': 'username: filed\npassword: 007' }],
])('the registry gets %s, and its mirror nothing', async (login, files) => {
  const [registry, mirror] = [await recordingRegistry(), await recordingRegistry()]
  const mirrors = `mirrors: {"*": {endpoint: ["http://${mirror.host}"]}}`
  await pull(registry.host, { ...files, 'etc/rancher/k3s/registries.yaml': mirrors })
  expect([[...registry.logins], [...mirror.logins]]).toEqual([[login], []])
})

it.each([{}, { 'etc/login.yaml': 'password: "s3cret' }, { 'etc/login.yaml': 'file: /etc/login.yaml' }])(
  'a file without a login is an error that does not quote it: %j',
  async (files) => {
    const error = await pull((await recordingRegistry()).host, { [site]: inFile, ...files })
    expect(error).toMatchObject({ code: 'ERR_REGISTRY_SETTINGS' })
    expect(String(error)).not.toContain('s3cret')
  },
)
