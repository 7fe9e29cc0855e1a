// Every client of a server outside the cluster. As a program, `clients.ts SETTINGS` runs them all, and prints each result.
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { FlagValues, type Invocation } from '../../../src/cli/command.ts'
import { buildFlags } from '../../../src/cli/commands/image-build.ts'
import type { S3Target } from '../../../src/core/ports.ts'
import type { RegistryAccess } from '../../../src/os/registry/access.ts'
import { parseReference } from '../../../src/os/registry/reference.ts'
import { closing } from '../../../src/system/disposable.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import { realTime } from '../../../src/system/time.ts'

export interface Settings {
  /** Has the files that are uploaded: `large` and `small`. */
  readonly files: string
  readonly cache: string
  /** A node's root. Nothing creates it, so a client that writes to the node's disk shows. */
  readonly root: string
  readonly bucket: S3Target
  readonly publisher: string
}

interface Place extends Settings {
  /** This client's own name for the server. */
  readonly host: string
}

interface Client {
  readonly server: 'web' | 'bucket' | 'registry'
  /** The files of `src` whose requests it sends. */
  readonly covers: readonly string[]
  /** The file that it transfers, during which the link breaks. */
  readonly moves?: 'small' | 'large' | 'base' | 'helm' | 'release'
  /** The agent calls it again after a failure, with backoff. */
  readonly isInLoop?: boolean
  /** Returns the content that it got, if any. */
  readonly run: (place: Place) => Promise<Uint8Array | string | void>
}

const { signal } = new AbortController()
const options = { environment: {}, signal }
const bucketAt = ({ bucket, host }: Place): S3Target => ({ ...bucket, endpoint: `http://${host}` })
const problem = {
  id: 'a',
  name: 'NodeDown',
  reason: '',
  severity: 'critical',
  node: 'a',
  nodeId: '',
  message: '',
  hint: '',
}
const alert = {
  ...problem,
  sequence: 1,
  delivered: 0,
  startMs: 0,
  endMs: null,
  flaps: 0,
  minority: '',
} as never
const access: RegistryAccess = {
  mirrorsOf: () => [],
  credentialsOf: async () => undefined,
  tlsOf: async () => ({ authorities: [] }),
  allowsPlainHttp: true,
  environment: {},
}

function invocationWith(environment: Record<string, string>): Invocation {
  const defaults = Object.entries(buildFlags).flatMap(([name, flag]) =>
    flag.default === undefined ? [] : [[name, [flag.default]] as const],
  )
  const flags = new FlagValues(new Map(defaults))
  return { flags, signal, terminal: { environment, stderr: new PassThrough() } } as unknown as Invocation
}

async function receiversAt({ host }: Place) {
  const { Receivers } = await import('../../../src/agent/features/alerts/receivers.ts')
  const config = { webhookUrl: `https://${host}/ping`, heartbeatUrl: `https://${host}/ping`, format: 'json' }
  return new Receivers(config as never, {
    time: realTime,
    signal,
    proxyEnvironment: {},
    site: 'a',
    siteId: 'a',
  })
}

async function releasesAt(place: Place) {
  const { createAppPorts } = await import('../../../src/components/apps.ts')
  const config = { backup: { s3: bucketAt(place) } } as never
  return createAppPorts({ root: place.root, k3sPath: '', config }, {}).offsite!
}

async function volumesAt(place: Place) {
  return (await import('../../../src/adapters/backups/volume-targets.ts')).bucketTarget(bucketAt(place), {})
}

export const clients: Readonly<Record<string, Client>> = {
  alert: {
    server: 'web',
    covers: ['agent/features/alerts/receivers.ts'],
    isInLoop: true,
    run: async (place) => (await receiversAt(place)).notify([alert]),
  },
  heartbeat: {
    server: 'web',
    covers: [],
    isInLoop: true,
    run: async (place) => (await receiversAt(place)).beat(),
  },
  relay: {
    server: 'web',
    covers: ['adapters/libp2p/relay-client.ts', 'adapters/tun/relay-dialer.ts'],
    isInLoop: true,
    async run({ host }) {
      const { openWebSocket } = await import('../../../src/system/web-socket.ts')
      ;(await openWebSocket({ host, port: 443 }, '/', options)).destroy()
    },
  },
  'boot-download': {
    server: 'web',
    covers: ['adapters/fetch.ts'],
    moves: 'small',
    run: async ({ host }) =>
      (await import('../../../src/adapters/fetch.ts')).fetchBytes(`https://${host}/small`, 600_000, options),
  },
  'ssh-keys': {
    server: 'web',
    covers: ['cli/ssh-keys.ts'],
    async run({ host }) {
      const { sshKeysOf } = await import('../../../src/cli/ssh-keys.ts')
      await sshKeysOf(invocationWith({}), async () => `https://${host}/keys`)
    },
  },
  'config-url': {
    server: 'web',
    covers: ['client/kairos/sources.ts'],
    async run({ host }) {
      const { withRemoteFiles } = await import('../../../src/client/kairos/sources.ts')
      await withRemoteFiles([{ path: 'a.yaml', text: `config_url: https://${host}/config` }], options)
    },
  },
  k3s: {
    server: 'web',
    covers: ['cli/k3s-release.ts'],
    moves: 'small',
    async run({ host, cache }) {
      const { k3sFile, k3sVersion } = await import('../../../src/cli/k3s-release.ts')
      const invocation = invocationWith({ XDG_CACHE_HOME: cache, MUSTER_K3S_RELEASES: `https://${host}` })
      return readFileSync(await k3sFile(k3sVersion, 'program', invocation, 'x64'))
    },
  },
  helm: {
    server: 'web',
    covers: ['client/apps/helm-programs.ts'],
    moves: 'helm',
    async run({ host, cache }) {
      const { helmPrograms } = await import('../../../src/client/apps/helm-programs.ts')
      const environment = { XDG_CACHE_HOME: cache, MUSTER_HELM_RELEASES: `https://${host}` }
      const build = { environment, signal, scratch: cache, architectures: [], say: () => undefined }
      return readFileSync((await helmPrograms([], build as never)).own)
    },
  },
  'default-base': {
    server: 'web',
    covers: ['cli/iso/default-base.ts'],
    moves: 'base',
    async run({ cache }) {
      const { defaultBase } = await import('../../../src/cli/iso/default-base.ts')
      return readFileSync(
        await defaultBase(invocationWith({ XDG_CACHE_HOME: cache }), { k3s: true } as never),
      )
    },
  },
  'named-base': {
    server: 'web',
    covers: ['os/image/base/read-base.ts'],
    moves: 'base',
    async run({ host }) {
      const { openBase } = await import('../../../src/os/image/base/read-base.ts')
      await using base = await openBase(`https://${host}/base`, { ...options, architecture: 'x86_64' })
      if (sha256(await buffer(base.iso())) !== base.header.sha256) throw new Error('the ISO differs')
    },
  },
  'etcd-upload': {
    server: 'bucket',
    covers: ['adapters/backups/offsite.ts'],
    moves: 'small',
    async run(place) {
      const { copyOffsite } = await import('../../../src/adapters/backups/offsite.ts')
      const path = join(place.files, 'small')
      const manifest = { bytes: readFileSync(path).length, clusterId: 'c', epoch: 0, revision: 1 }
      const target = { directory: undefined, s3: bucketAt(place) }
      await copyOffsite({ id: 'i', path, manifest } as never, target as never, { signal } as never)
    },
  },
  'volume-upload': {
    server: 'bucket',
    covers: ['adapters/backups/volume-targets.ts'],
    moves: 'small',
    run: async (place) => (await volumesAt(place)).put('pack', join(place.files, 'small'), signal),
  },
  'volume-download': {
    server: 'bucket',
    covers: [],
    moves: 'small',
    async run(place) {
      const target = await volumesAt(place)
      const [folder] = await target.folders('volumes', signal)
      return buffer(target.get(`volumes/${folder}/small`, signal))
    },
  },
  'release-upload': {
    server: 'bucket',
    covers: ['components/apps.ts'],
    moves: 'large',
    async run(place) {
      const large = readFileSync(join(place.files, 'large'))
      await (
        await releasesAt(place)
      ).save('large.app', () => ReadableStream.from([large]), large.length, signal)
    },
  },
  'release-download': {
    server: 'bucket',
    covers: [],
    moves: 'release',
    async run(place) {
      const pack = await (await releasesAt(place)).find('.app', 'shop.app', signal)
      return pack!.read(sha256(readFileSync(join(place.files, 'small'))))
    },
  },
  'status-upload': {
    server: 'bucket',
    covers: ['adapters/backups/status-files.ts'],
    async run(place) {
      const { writeStatus } = await import('../../../src/adapters/backups/status-files.ts')
      const file = { name: 'status', content: Buffer.from('well'), writer: '' }
      await writeStatus(file, { directory: undefined, s3: bucketAt(place) }, place.root, signal)
    },
  },
  'status-download': {
    server: 'bucket',
    covers: [],
    moves: 'small',
    async run(place) {
      const { StatusReader } = await import('../../../src/adapters/backups/status-files.ts')
      using reader = new StatusReader(2 ** 20, {}, signal)
      return await reader.fromBucket(bucketAt(place), 'volumes/one/small')
    },
  },
  pull: {
    server: 'registry',
    covers: ['os/registry/repository.ts'],
    moves: 'small',
    async run({ host, files }) {
      const { Repository } = await import('../../../src/os/registry/repository.ts')
      const small = readFileSync(join(files, 'small'))
      await using repository = closing(new Repository(parseReference(`oci:${host}/os`), { access }))
      const blob = { mediaType: '', digest: `sha256:${sha256(small)}`, size: small.length }
      return await repository.read(blob)
    },
  },
  push: {
    server: 'registry',
    covers: ['os/registry/uploader.ts'],
    moves: 'large',
    async run({ host, files }) {
      const { blobOf, Uploader } = await import('../../../src/os/registry/uploader.ts')
      await using uploader = closing(new Uploader(parseReference(`oci:${host}/os`), { access }))
      await uploader.putBlob(blobOf('', readFileSync(join(files, 'large'))))
    },
  },
}

export const hostOf = (name: string): string => `${name}.link.test`

if (import.meta.main) {
  const settings = JSON.parse(process.argv[2]!) as Settings
  const base = {
    url: `https://${hostOf('default-base')}/base`,
    architecture: 'x86_64',
    extensions: [],
    hasK3s: true,
  }
  // A release of muster has this file filled in.
  const source = `export const published = () => (${JSON.stringify({ key: settings.publisher, bases: [base] })})`
  registerHooks({
    load: (url, context, next) =>
      url.endsWith('/iso/published.ts')
        ? { format: 'module', source, shortCircuit: true }
        : next(url, context),
  })
  for (const [name, { run, isInLoop }] of Object.entries(clients)) {
    const attempt = (): ReturnType<typeof run> => run({ ...settings, host: hostOf(name) })
    void (isInLoop ? attempt().catch(attempt) : attempt()).then(
      (content) => console.log(JSON.stringify({ name, sum: content && sha256(content) })),
      (error: unknown) => console.log(JSON.stringify({ name, error: String(error) })),
    )
  }
}
