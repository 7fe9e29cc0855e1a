// Proves the client for registries against mocks on loopback: logins, redirects, mirrors, proxies, and every bad answer.
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { accessOf } from '../../../src/os/install/registries.ts'
import type { Endpoint, RegistryAccess } from '../../../src/os/registry/access.ts'
import { openContainerImage } from '../../../src/os/registry/container-image.ts'
import { dockerAccess } from '../../../src/os/registry/docker-access.ts'
import { mediaTypes } from '../../../src/os/registry/manifest.ts'
import { nodeAccess } from '../../../src/os/registry/node-access.ts'
import { proxyOf } from '../../../src/system/proxy.ts'
import { parseReference, referenceText } from '../../../src/os/registry/reference.ts'
import { collect } from '../../../src/os/releases/offer.ts'
import type { Interception } from './mock.ts'
import { MockRegistry, plainAccess } from './mock.ts'

const layer = randomBytes(100_000)
const login = { username: 'me', password: 'se:cret' }
const basic = `Basic ${btoa('me:se:cret')}`
let registry: MockRegistry
let directory = ''
let layerDigest = ''
let said: string[] = []

beforeEach(async () => {
  registry = await MockRegistry.start()
  directory = mkdtempSync(join(tmpdir(), 'muster-registry-'))
  said = []
  const entry = (architecture: string, bytes: Uint8Array): object => {
    const config = registry.put('application/vnd.docker.container.image.v1+json', {
      os: 'linux',
      architecture,
    })
    const layers = [registry.put('application/vnd.docker.image.rootfs.diff.tar.gzip', bytes)]
    layerDigest = layers[0]!.digest
    const manifest = registry.put(
      mediaTypes.dockerManifest,
      { schemaVersion: 2, config, layers },
      architecture,
    )
    return { ...manifest, platform: { os: 'linux', architecture } }
  }
  const manifests = [entry('s390x', randomBytes(10)), entry('amd64', layer)]
  registry.put(mediaTypes.dockerList, { schemaVersion: 2, manifests }, 'stable')
})
afterEach(async () => {
  await registry[Symbol.asyncDispose]()
  rmSync(directory, { recursive: true })
})

/** Pulls the one layer, and returns whether it is the right one. */
async function pull(
  access: Partial<RegistryAccess> = {},
  name = `${registry.host}/os:stable`,
): Promise<boolean> {
  const say = (line: string): void => void said.push(line)
  const image = await openContainerImage(`oci:${name}`, {
    architecture: 'amd64',
    access: { ...plainAccess, ...access },
    say,
  })
  try {
    expect(image.layers).toMatchObject([{ compression: 'gzip' }])
    return layer.equals(await collect(image.layers[0]!.open()))
  } finally {
    await image.close()
  }
}

function onLayer(answer: Interception): void {
  registry.intercept = (request, response) => request.url!.includes(layerDigest) && answer(request, response)
}

function write(path: string, content: string): void {
  mkdirSync(dirname(join(directory, path)), { recursive: true })
  writeFileSync(join(directory, path), content, { mode: 0o700 })
}

describe('references', () => {
  const digest = `sha256:${'a'.repeat(64)}`
  it.each([
    ['oci:debian', 'oci:docker.io/library/debian:latest'],
    ['docker://index.docker.io/me/os:1.2', 'oci:docker.io/me/os:1.2'],
    ['oci:localhost:5000/os', 'oci:localhost:5000/os:latest'],
    [`oci:[::1]:5000/a/b:c@${digest}`, `oci:[::1]:5000/a/b:c@${digest}`],
  ])('%s is %s', (short, full) => expect(referenceText(parseReference(short))).toBe(full))

  it.each([
    'oci:',
    'oci:a.example/OS',
    'oci:a.example/../x',
    'oci:https://a.example/os',
    'oci:os:',
    'oci:os@sha256:1',
    'oci:me:hunter2@a.example/os',
    'oci:me:hunter2/:@x@a.example/os',
  ])('%s is refused', (name) =>
    expect(() => parseReference(name)).toThrow(/^(?!.*hunter2).*not a valid image reference/),
  )
})

describe('a pull', () => {
  it('chooses the platform, and names those that an image has instead', async () => {
    expect(await pull()).toBe(true)
    await expect(pull({}, `${registry.host}/os:s390x`)).rejects.toThrow(
      'not available for linux/amd64, only for linux/s390x',
    )
  })

  it.each([true, false])('resumes a truncated body (the server knows ranges: %s)', async (hasRanges) => {
    onLayer(({ headers }, response) => {
      if (headers.range !== undefined) return !hasRanges && response.end(layer)
      response.writeHead(200, { 'content-length': layer.length })
      return response.write(layer.subarray(0, 1_000), () => response.socket?.end()) || true
    })
    expect(await pull()).toBe(true)
    expect(registry.requests.at(-1)?.headers.range).toBe('bytes=1000-99999')
  })

  it('waits as long as a 429 asks', async () => {
    onLayer((_, response) => said.length === 0 && response.writeHead(429, { 'retry-after': '2' }).end())
    const stop = new AbortController()
    const say = (line: string): void => {
      said.push(line)
      stop.abort('SIGINT')
    }
    const options = { architecture: 'amd64', access: plainAccess, say, signal: stop.signal } as const
    const image = await openContainerImage(`oci:${registry.host}/os:stable`, options)
    await expect(collect(image.layers[0]!.open())).rejects.toBe('SIGINT')
    expect(said).toEqual([`${registry.host}: it answered with status 429; retrying in 2 s`])
  })

  it('gives up on a silent registry', async () => {
    registry.intercept = () => true
    const patience = { silenceMs: 100, pausesMs: [], retryAfterMsMax: 1 }
    await expect(pull({ patience })).rejects.toThrow('it was silent for 0.1 s')
  })

  it.each<[string, Interception, string, string]>([
    ['a body that stays short', (_, to) => to.end(layer.subarray(0, 10)), 'UNREACHABLE', 'closed early'],
    ['a changed byte', (_, to) => to.end(layer.with(5, layer[5]! ^ 1)), 'DAMAGED', 'another digest'],
    ['401', (_, to) => to.writeHead(401).end(), 'DENIED', 'has no credentials'],
    ['404', (_, to) => to.writeHead(404).end(), 'NOT_FOUND', 'is missing'],
    [
      'a long Retry-After',
      (_, to) => to.writeHead(429, { 'retry-after': '900' }).end(),
      'RATE_LIMIT',
      'rate',
    ],
    ['503', (_, to) => to.writeHead(503).end(), 'RESPONSE', 'status 503'],
    [
      'a loop',
      ({ url }, to) => to.writeHead(307, { location: url }).end(),
      'UNREACHABLE',
      'redirects too often',
    ],
  ])('reports %s', async (_, answer, code, words) => {
    onLayer(answer)
    await expect(pull()).rejects.toMatchObject({
      code: `ERR_REGISTRY_${code}`,
      message: expect.stringContaining(words),
    })
  })

  it('names the storage, the token service or the proxy that fails', async () => {
    const gone = await MockRegistry.start()
    const closed = gone.host
    await gone[Symbol.asyncDispose]()
    await using storage = await MockRegistry.start()
    storage.intercept = (_, response) => response.writeHead(403).end()
    const challenge = (realm: string): void =>
      onLayer((_, to) => to.writeHead(401, { 'www-authenticate': `Bearer realm="${realm}"` }).end())
    onLayer((_, to) => to.writeHead(307, { location: `http://${closed}/` }).end())
    await expect(pull()).rejects.toThrow(`it refers to ${closed}: the connection was refused`)
    onLayer((_, to) => to.writeHead(307, { location: `http://${storage.host}/` }).end())
    await expect(pull()).rejects.toThrow(`it refers to ${storage.host}: it answered with status 403`)
    challenge(`http://${registry.host}/token`)
    await expect(pull()).rejects.toThrow(`its token service ${registry.host} sent no token (status 404)`)
    challenge('/token')
    await expect(pull()).rejects.toThrow('its token service has no HTTPS URL')
    const mirrorsOf = (): Endpoint[] => [{ url: 'http://registry.invalid/v2', repository: 'os' }]
    await expect(
      pull({ mirrorsOf, environment: { HTTP_PROXY: `me:hunter2@${closed}` } }, 'registry.invalid/os:stable'),
    ).rejects.toThrow(`the connection was refused (through the proxy ${closed})`)
  })

  it('reports an unknown tag, a web page, and a manifest with another digest', async () => {
    await expect(pull({}, `${registry.host}/os:none`)).rejects.toThrow('no such repository or tag')
    registry.put('', Buffer.from('<html>'), 'page')
    await expect(pull({}, `${registry.host}/os:page`)).rejects.toThrow('not an OCI or Docker manifest')
    const digest = `sha256:${'0'.repeat(64)}`
    registry.stored.set(digest, registry.stored.get('stable')!)
    await expect(pull({}, `${registry.host}/os@${digest}`)).rejects.toMatchObject({
      code: 'ERR_REGISTRY_DAMAGED',
    })
  })
})

describe('credentials', () => {
  const credentialsOf = async (): Promise<typeof login> => login

  it('answer a basic challenge, and do not follow a redirect to another origin', async () => {
    await using storage = await MockRegistry.start()
    storage.put('', layer)
    registry.intercept = ({ headers, url }, response) => {
      if (headers.authorization !== basic)
        return response.writeHead(401, { 'www-authenticate': 'Basic realm="r"' }).end()
      return (
        url!.includes(layerDigest) &&
        response.writeHead(307, { location: `http://${storage.host}${url}` }).end()
      )
    }
    expect(await pull({ credentialsOf })).toBe(true)
    expect(storage.requests.map(({ headers }) => headers.authorization)).toEqual([undefined])
    await expect(pull({ credentialsOf: async () => ({ ...login, password: 'x' }) })).rejects.toThrow(
      'credentials are wrong',
    )
  })

  it('are traded for a token, and again when it expires', async () => {
    const asked: string[] = []
    registry.intercept = (request, response) => {
      const { url = '', headers } = request
      if (url.startsWith('/token'))
        return text(request).then((body) => {
          const count = asked.push(decodeURIComponent(`${headers.authorization} ${url} ${body}`))
          return response.end(JSON.stringify({ access_token: `t${count}` }))
        })
      const isValid =
        (headers.authorization ?? '').startsWith('Bearer t') &&
        !(url.includes(layerDigest) && asked.length === 1)
      const challenge = `Bearer realm="http://${registry.host}/token",service="s",scope="repository:proxy/os:pull,push"`
      return !isValid && response.writeHead(401, { 'www-authenticate': challenge }).end()
    }
    expect(await pull({ credentialsOf })).toBe(true)
    expect(asked).toEqual(
      Array.from(
        { length: 2 },
        () => `${basic} /token?service=s&scope=repository:os:pull&scope=repository:proxy/os:pull,push `,
      ),
    )
    expect(await pull({ credentialsOf: async () => ({ identityToken: 'refresh' }) })).toBe(true)
    expect(asked.at(-1)).toMatch(/grant_type=refresh_token.*refresh_token=refresh$/)
  })

  it.each([login, undefined])(
    'of the registry to which another one redirects are its own: %o',
    async (own) => {
      await using front = await MockRegistry.start()
      front.intercept = ({ headers, url }, response) =>
        headers.authorization === `Basic ${btoa('front:front')}`
          ? response.writeHead(307, { location: `http://${registry.host}${url}` }).end()
          : response.writeHead(401, { 'www-authenticate': 'Basic realm="r"' }).end()
      const challenge = { 'www-authenticate': `Bearer realm="http://${registry.host}/token"` }
      registry.intercept = ({ url, headers }, response) =>
        url!.startsWith('/token')
          ? response.end('{"token":"t"}')
          : headers.authorization !== 'Bearer t' && response.writeHead(401, challenge).end()
      const credentialsOf: RegistryAccess['credentialsOf'] = async (host) =>
        host === front.host ? { username: 'front', password: 'front' } : own
      expect(await pull({ credentialsOf }, `${front.host}/os:stable`)).toBe(true)
      const logins = registry.requests.map(({ headers }) => headers.authorization)
      expect(new Set(logins)).toEqual(new Set([undefined, own && basic, 'Bearer t']))
    },
  )

  it('are not called wrong if a token was anonymous', async () => {
    const challenge = { 'www-authenticate': `Bearer realm="http://${registry.host}/token"` }
    registry.intercept = ({ url, headers }, response) => {
      if (url!.startsWith('/token')) return response.end('{"token":"t"}')
      if (headers.authorization === undefined) return response.writeHead(401, challenge).end()
      return url!.includes(layerDigest) && response.writeHead(403).end()
    }
    await expect(pull()).rejects.toThrow('has no credentials')
  })

  it("come from a user name and a password, and from Podman's files", async () => {
    write('.docker/config.json', JSON.stringify({ auths: { 'a.example': login } }))
    write(
      '.config/containers/auth.json',
      JSON.stringify({ auths: { 'b.example': { auth: btoa('me:se:cret') } } }),
    )
    write('.config/containers/certs.d/b.example/ca.crt', 'authority')
    const access = dockerAccess({ HOME: directory, XDG_RUNTIME_DIR: directory })
    expect(await access.credentialsOf('a.example')).toEqual(login)
    expect(await access.credentialsOf('b.example')).toEqual(login)
    expect(await access.tlsOf('b.example')).toEqual({ authorities: ['authority'] })
  })

  it("come from Docker's file and its helpers", async () => {
    const auths = { 'https://index.docker.io/v1/': { auth: btoa('me:se:cret') } }
    const credHelpers = { 'a.example': 'test', 'b.example': 'missing' }
    write('config.json', JSON.stringify({ auths, credHelpers }))
    write(
      'docker-credential-test',
      '#!/bin/sh\nread -r host\necho "{\\"Username\\":\\"$1\\",\\"Secret\\":\\"$host\\"}"\n',
    )
    const access = dockerAccess({
      DOCKER_CONFIG: directory,
      HOME: directory,
      XDG_RUNTIME_DIR: directory,
      PATH: directory,
    })
    expect(await access.credentialsOf('registry-1.docker.io')).toEqual(login)
    expect(await access.credentialsOf('a.example')).toEqual({ username: 'get', password: 'a.example' })
    expect(await access.credentialsOf('c.example')).toBeUndefined()
    await expect(access.credentialsOf('b.example')).rejects.toThrow(
      'docker-credential-missing is not installed',
    )
  })
})

describe('registries.yaml', () => {
  const path = 'etc/rancher/k3s/registries.yaml'

  it('names mirrors in their order, with rewrites and their own credentials', async () => {
    await using empty = await MockRegistry.start()
    await using origin = await MockRegistry.start()
    write(
      path,
      `mirrors:\n  "*":\n    endpoint: [http://${empty.host}, "http://${registry.host}/v2/"]\n    rewrite: {"^(.*)$": "cache/$1"}\n` +
        `configs:\n  "${registry.host}":\n    auth: {username: me, password: 0123}\n`,
    )
    registry.intercept = ({ headers }, response) =>
      headers.authorization !== `Basic ${btoa('me:0123')}` && response.writeHead(401).end()
    expect(await pull(await nodeAccess(directory, {}), `${origin.host}/os:stable`)).toBe(true)
    expect(empty.requests.map(({ url }) => decodeURIComponent(url!))).toEqual([
      `/v2/cache/os/manifests/stable?ns=${origin.host}`,
    ])
    expect(origin.requests).toEqual([])
  })

  it('has the credentials of a host under the port that its endpoint names', async () => {
    write(
      path,
      'mirrors: {registry.invalid: {endpoint: ["http://registry.invalid:80"]}}\n' +
        'configs: {"registry.invalid:80": {auth: {username: me, password: "se:cret"}}}\n',
    )
    registry.intercept = ({ headers }, response) =>
      headers.authorization !== basic && response.writeHead(401).end()
    const access = await nodeAccess(directory, { HTTP_PROXY: registry.host })
    expect(await pull(access, 'registry.invalid/os:stable')).toBe(true)
  })

  it('leaves the registry as the last resort after a mirror on the same host', async () => {
    write(path, `mirrors: {"*": {endpoint: ["http://${registry.host}/v2/cache"]}}`)
    registry.intercept = ({ url }, response) => url!.includes('/cache/') && response.writeHead(404).end()
    expect(await pull(await nodeAccess(directory, {}))).toBe(true)
  })

  it.each(['"hunter2', '*hunter2'])('is reported without its secrets if it has %s', async (password) => {
    write(path, `configs:\n  a: {auth: {password: ${password}}}\n`)
    await expect(nodeAccess(directory, {})).rejects.toThrow(/^(?!.*hunter2).*registries.yaml cannot be used/s)
  })
})

describe('the flags of k3s', () => {
  const k3s = 'etc/rancher/k3s'
  const site = (flags: string): string => `#cloud-config\nmuster:\n  k3s:\n    agent_args: [${flags}]\n`
  let mirror: MockRegistry
  beforeEach(async () => {
    mirror = await MockRegistry.start()
    write('run/muster/boot.json', '{}')
    write('etc/own.yaml', `mirrors: {"*": {endpoint: ["http://${mirror.host}"]}}`)
  })
  afterEach(() => mirror[Symbol.asyncDispose]())

  it.each([
    ['etc/muster/site.yaml', site('--private-registry=/etc/own.yaml, --disable-default-registry-endpoint')],
    [`${k3s}/config.yaml`, 'private-registry: /etc/own.yaml\ndisable-default-registry-endpoint: true\n'],
  ])('in %s name another file, and keep a node from the registry itself', async (file, content) => {
    write(file, content)
    await expect(pull(await accessOf(directory))).rejects.toThrow(
      `no such repository or tag on the mirror ${mirror.host}`,
    )
    expect(registry.requests).toEqual([])
    write(`${k3s}/config.yaml.d/60-site.yaml`, 'disable-default-registry-endpoint: false\n')
    expect(await pull(await accessOf(directory))).toBe(true)
  })

  it("are those of this node's role once it has one", async () => {
    write('etc/muster/site.yaml', site('--private-registry=/etc/own.yaml'))
    write(`${k3s}/config.yaml.d/50-muster.yaml`, 'node-name: "server"\n')
    expect([await pull(await accessOf(directory)), mirror.requests]).toEqual([true, []])
  })

  it('disable only a registry that has an entry in `mirrors`', async () => {
    write(`${k3s}/config.yaml`, 'disable-default-registry-endpoint: true\n')
    expect(await pull(await accessOf(directory))).toBe(true)
    write(`${k3s}/registries.yaml`, 'mirrors:\n  "*":\n')
    await expect(pull(await accessOf(directory))).rejects.toThrow(`${registry.host} has no endpoint`)
  })
})

it.each(['install', 'upgrade'])(
  '%s.allow-insecure-registries applies only to its own system',
  async (block) => {
    write('run/muster/boot.json', '{}')
    write('etc/muster/site.yaml', `${block}: {allow-insecure-registries: true}`)
    // The same server, under an address that does not count as loopback.
    const host = registry.host.replace('127.0.0.1', '0.0.0.0')
    for (const system of ['upgrade', 'install']) {
      if (system === 'install') write('run/muster/live', '')
      const access = { ...(await accessOf(directory)), environment: {}, patience: plainAccess.patience! }
      expect(await pull(access, `${host}/os:stable`).catch(() => false)).toBe(system === block)
      expect((await access.tlsOf(host)).skipsVerification).toBe(system === block)
    }
  },
)

describe('a proxy', () => {
  it('gets the requests', async () => {
    const mirrorsOf: RegistryAccess['mirrorsOf'] = () => [
      { url: 'http://registry.invalid/v2', repository: 'os' },
    ]
    expect(
      await pull({ mirrorsOf, environment: { HTTP_PROXY: registry.host } }, 'registry.invalid/os:stable'),
    ).toBe(true)
    expect(registry.requests[0]?.url).toBe('http://registry.invalid/v2/os/manifests/stable')
  })

  it.each([
    ['10.1.2.3', false],
    ['11.1.2.3', true],
    ['a.corp.example', false],
    ['corp.example', false],
    ['mycorp.example', true],
    ['b.example:5000', false],
    ['b.example', true],
    ['[fd00::1]', false],
    ['localhost', false],
  ])('is used for %s: %s', (host, isUsed) => {
    const environment = {
      https_proxy: 'proxy:3128',
      NO_PROXY: '10.0.0.0/8, corp.example,b.example:5000,fd00::/8,',
    }
    expect(proxyOf(new URL(`https://${host}`), environment)).toBe(isUsed ? 'http://proxy:3128' : undefined)
  })
})

describe('a stored login', () => {
  const [right, wrong] = [{ auth: btoa('me:se:cret') }, { auth: btoa('other:other') }]
  const json = (auths: object): string => JSON.stringify({ auths })
  beforeEach(() => {
    registry.intercept = ({ headers }, response) =>
      headers.authorization !== basic && response.writeHead(401).end()
  })

  it.each<[string, (host: string) => string]>([
    [
      'for the nearest namespace',
      (host) => json({ [host]: wrong, [`${host}/shops`]: right, [`${host}/shops/o`]: wrong }),
    ],
    ['under a host with a slash', (host) => json({ [`${host}/`]: right })],
    ['with the line break of echo', (host) => json({ [host]: { auth: btoa('me:se:cret\n') } })],
    ['after a byte-order mark', (host) => `\uFEFF${json({ [host]: right })}`],
    ['in base64', (host) => btoa(json({ [host]: right }))],
  ])('is found %s, in a file or a variable', async (_, contentOf) => {
    const content = contentOf(registry.host)
    write('auth.json', content)
    for (const given of [
      { REGISTRY_AUTH_FILE: join(directory, 'auth.json') },
      { DOCKER_AUTH_CONFIG: content },
    ]) {
      const access = dockerAccess({ HOME: directory, XDG_RUNTIME_DIR: directory, ...given })
      expect(await pull(access, `${registry.host}/shops/os:stable`)).toBe(true)
    }
  })
})

it.each([400, 401, 403, 429, 503])(
  "shows the registry's reason for status %i, without the password",
  async (status) => {
    const body = JSON.stringify({ errors: [{ message: 'refused', detail: 'se:cret has expired' }] })
    const challenge = { 'www-authenticate': `Bearer realm="http://${registry.host}/token"` }
    registry.intercept = ({ url }, response) =>
      url!.startsWith('/token')
        ? response.writeHead(status).end(body)
        : response.writeHead(401, challenge).end()
    await expect(pull({ credentialsOf: async () => login })).rejects.toThrow('(refused: ... has expired)')
  },
)
