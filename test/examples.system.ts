// Proves that each example's README leads to an ISO with its application, by running its commands in a shell.
// A registry on loopback stands in for Docker Hub, with empty images, so no application runs.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import {
  cpSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pipeline } from 'node:stream'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { commandSource } from '../scripts/bundle-command.ts'
import { appsOnMedia } from '../src/apps/iso-pack.ts'
import { readFleetFile } from '../src/client/fleet/fleet-file.ts'
import { dockerAccess } from '../src/os/registry/docker-access.ts'
import { mediaTypes } from '../src/os/registry/manifest.ts'
import { parseReference } from '../src/os/registry/reference.ts'
import { blobOf, Uploader } from '../src/os/registry/uploader.ts'
import { closing } from '../src/system/disposable.ts'
import { sshKey } from './cli/sites.ts'
import { bundled } from './support/bundled.ts'
import { configOf, tarOf } from './support/container-image.ts'
import { startRegistry, type TestRegistry } from './support/registry.ts'
import { smallBase } from './support/small-base.ts'
import { timeFactor } from './support/time-factor.ts'
import { provideHelm } from './support/tools.ts'

const read = (path: string): string => readFileSync(path, 'utf8')
const examples = readdirSync('examples').filter((name) => name !== 'README.md')
const files = readdirSync('examples', { recursive: true, withFileTypes: true })
  .filter((entry) => !entry.isDirectory())
  .map(({ parentPath, name }) => join(parentPath, name))
const images = [...new Set(files.flatMap((path) => read(path).match(/(?<=\bimage: )\S+/g) ?? []))]

const hub = 'registry-1.docker.io'
const home = mkdtempSync(join(tmpdir(), 'muster-examples-'))
const stack = new AsyncDisposableStack()
let registry: TestRegistry
let env: Record<string, string>

function write(name: string, text: string): void {
  mkdirSync(dirname(join(home, name)), { recursive: true })
  writeFileSync(join(home, name), text, { mode: 0o700 })
}

async function pushStandIn(image: string): Promise<void> {
  const reference = parseReference(`oci:${image.replace(/^[^/]*/, registry.host)}`)
  await using uploader = closing(new Uploader(reference, { access: dockerAccess(env) }))
  const put = (type: string, bytes: Buffer) =>
    uploader.putBlob(blobOf(`application/vnd.oci.image.${type}`, bytes))
  const layer = tarOf({ image })
  const manifest = {
    schemaVersion: 2,
    mediaType: mediaTypes.manifest,
    config: await put('config.v1+json', Buffer.from(configOf([layer], 'amd64'))),
    layers: [await put('layer.v1.tar+gzip', gzipSync(layer))],
  }
  await uploader.putManifest(manifest, image.split(':')[1])
}

beforeAll(async () => {
  stack.defer(() => rmSync(home, { recursive: true }))
  registry = stack.use(await startRegistry({ seenAs: hub }))
  // Whatever host a command asks for, it gets this registry.
  const proxy = stack.use(createServer()).on('connect', (_, client) => {
    client.write('HTTP/1.1 200 OK\r\n\r\n')
    pipeline(client, connect(Number(registry.host.split(':')[1]), '127.0.0.1'), client, () => undefined)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  for (const host of [hub, registry.host]) write(`.docker/certs.d/${host}/ca.crt`, registry.certificate)
  write(
    '.docker/config.json',
    JSON.stringify({ auths: { [hub]: registry.login, [registry.host]: registry.login } }),
  )
  write('.ssh/id_ed25519.pub', sshKey)
  // The real Helm renders. Behind a script it cannot go into a release, which takes the cached one and is 64 MB smaller.
  write('bin/helm', `#!/bin/sh\nexec "${await provideHelm()}" "$@"\n`)
  write('.cache/muster/helm/v4.2.0-linux-amd64/helm', 'a stand-in')
  env = {
    HOME: home,
    PATH: `${home}/bin:${process.env['PATH']}`,
    HTTPS_PROXY: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    NODE_COMPILE_CACHE: join(home, 'compiled'),
    MUSTER_BASE: await smallBase(home),
  }
  for (const image of images) await pushStandIn(image)
}, 120_000 * timeFactor)
afterAll(() => stack.disposeAsync())

it('pins every image to a version', () => {
  expect(images).not.toEqual([])
  for (const image of images) expect(image).toMatch(/^docker\.io\/\S+:v?\d+\.\d+/)
})

it.each(files)('%s has no secret', (path) => {
  expect(path).toMatch(/\.(md|yaml)$/)
  expect(read(path)).not.toMatch(/PRIVATE KEY|AGE-SECRET-KEY|kind: Secret|[\w+=-]{40}/)
  if (path.endsWith('.yaml'))
    expect(read(path)).not.toMatch(
      /(token|voucher|passw(or)?d|access_key\w*)(,?\s+value)?: (?!REPLACE_ME|false)/i,
    )
})

it.each(examples)('%s: the README leads to an ISO', { timeout: 240_000 * timeFactor }, async (name) => {
  const cwd = join(home, name)
  cpSync('examples', join(cwd, 'examples'), { recursive: true })
  const [offline = '', withMachines] = read(`examples/${name}/README.md`).split(/^## Install the machine/m)
  expect(withMachines).toBeDefined()
  const commands = [...offline.matchAll(/^```sh\n(.*?)^```$/gms)]
    .map(([, block]) => block)
    .join('')
    .replaceAll('registry.example.com', registry.host)
    .replace(/^cd berlin$/m, '$&; sed -i s/REPLACE_ME/berlin/ site.yaml')
  const script = `muster() { "${process.execPath}" "${bundled(commandSource)}" "$@"; }\n${commands}`
  const { stdout, stderr } = await promisify(execFile)('bash', ['--norc', '-euo', 'pipefail', '-c', script], {
    cwd,
    env,
  })
  expect(stdout + stderr).not.toMatch(/warning/i)
  const made = (pattern: string): string[] =>
    globSync(`**/${pattern}`, { cwd, exclude: ['examples'] }).map((path) => join(cwd, path))
  expect(await Promise.all(made('muster.iso').map(appsOnMedia))).toEqual([expect.anything()])
  const sites = made('muster-site.json')
  if (sites.length > 1) expect(made('muster-fleet.json').flatMap(readFleetFile)).toHaveLength(sites.length)
  // The build cannot know whether a site has the Secrets that the pods need.
  for (const path of made('*.yaml'))
    for (const [, secret, key] of read(path).matchAll(/secretKeyRef: { name: (\S+), key: (\S+) }/g))
      expect(stdout).toContain(`${secret}: ${key}\n`)
})
