import { createPrivateKey, type KeyObject } from 'node:crypto'
import { edited } from '../../../src/apps/edits.ts'
import { parseObjects } from '../../../src/apps/objects.ts'
import { packOf, streamPack, writeStream } from '../../../src/apps/pack.ts'
import type { AppPorts, Helm, Ledger, Versioned } from '../../../src/apps/ports.ts'
import type { AppRecord } from '../../../src/apps/record.ts'
import { type AppIndex, type AppRelease, readRelease, refused } from '../../../src/apps/release.ts'
import type { AppSecrets } from '../../../src/apps/secrets.ts'
import { readStick } from '../../../src/apps/stick-files.ts'
import { AppStore } from '../../../src/apps/store.ts'
import { signIndex, verifier } from '../../../src/components/app-tools.ts'
import { MusterError } from '../../../src/errors/index.ts'

// Models of Kubernetes, Helm and containerd, as far as applications need them. A version that ends in `-broken` never
// becomes ready in its part `web`, and one that ends in `-crashing` restarts.

/** What etcd holds. */
export interface AppCluster {
  records: Record<string, Versioned<AppRecord>>
  lease: Versioned<string>
  /** The revisions of each Helm release. */
  helm: Record<string, { version: string; status: 'pending' | 'deployed' | 'failed' }[]>
  secrets: AppSecrets
  writes: number
}

export function emptyCluster(): AppCluster {
  return { records: {}, lease: { value: '', version: '' }, helm: {}, secrets: {}, writes: 0 }
}

/** Such as `db 1 deployed, web 2 pending`. */
export function partsOf({ helm }: AppCluster): string {
  return Object.entries(helm)
    .map(([name, all]) => `${name} ${all.at(-1)!.version} ${all.at(-1)!.status}`)
    .toSorted()
    .join(', ')
}

/** @param reach called before and after every write, so a test can fail there */
export function appPortsOf(
  reach: () => AppCluster | undefined,
  pinned: Map<string, string>,
  stick = '',
): AppPorts {
  const cluster = (): AppCluster => {
    const found = reach()
    if (found === undefined)
      throw new MusterError('ERR_NOT_READY', { detail: 'The Kubernetes API is not responding.' })
    return found
  }
  const nothing = async (): Promise<void> => void cluster()
  const web = (): string => cluster().helm['web']?.at(-1)?.version ?? ''
  let restarts = 0
  return {
    ledger: ledgerOf(cluster),
    helm: (release) => helmOf(cluster, release),
    workloads: {
      secrets: {
        has: async (_, name) => name in cluster().secrets,
        check: nothing,
        write: async (_, secrets) => void Object.assign(cluster().secrets, secrets),
        delete: async (_, names) =>
          names.forEach((name) => delete (cluster().secrets as Record<string, unknown>)[name]),
        restore: nothing,
      },
      disown: nothing,
      unstick: nothing,
      setTaint: nothing,
      claims: async () => ({ claims: 'db' in cluster().helm ? ['shop/data'] : [], hasOwners: false }),
      imagesIn: async () => [],
      health: async () => ({
        unready: web().endsWith('-broken') ? ['Deployment web'] : [],
        restarts: { 'web-0': web().endsWith('-crashing') ? restarts++ : 0 },
      }),
      diagnose: async () => [
        `pod web-0: its probe printed ${atob(cluster().secrets['db']?.data['password'] ?? '')}`,
      ],
    },
    images: {
      pinned: async () => new Map(pinned),
      import: async (images) =>
        images.forEach(({ manifest }, name) => pinned.set(name, `sha256:${manifest.sha256}`)),
      remove: async (names) => names.forEach((name) => pinned.delete(name)),
      pathOf: () => '',
    },
    openChannel: () => Promise.reject(new Error('there is no registry')),
    openStick: async () => ({ ...(await readStick(stick)), [Symbol.asyncDispose]: async () => undefined }),
  }
}

function ledgerOf(cluster: () => AppCluster): Ledger {
  const next = <Value>(value: Value, version: string, current = ''): Versioned<Value> => {
    if (version !== current)
      throw new MusterError('ERR_NOT_READY', { detail: 'The object has been modified.' })
    return { value, version: String(++cluster().writes) }
  }
  return {
    list: async () => Object.values(cluster().records),
    async write(record, version) {
      const { records } = cluster()
      records[record.name] = next(record, version, records[record.name]?.version)
      return cluster().records[record.name]!.version
    },
    readLease: async () => cluster().lease,
    async writeLease(holder, version) {
      const state = cluster()
      state.lease = next(holder, version, state.lease.version)
      return cluster().lease.version
    },
  }
}

function helmOf(cluster: () => AppCluster, release: AppRelease): Helm {
  const uninstall = async (name: string): Promise<void> => void delete cluster().helm[name]
  const deploy = (name: string, version: string): [] => {
    for (const each of cluster().helm[name] ?? []) if (each.status === 'pending') each.status = 'failed'
    ;(cluster().helm[name] ??= []).push({ version, status: 'pending' })
    const isBroken = name === 'web' && version.endsWith('-broken')
    cluster().helm[name]!.at(-1)!.status = isBroken ? 'failed' : 'deployed'
    if (isBroken) throw refused('`helm upgrade web` failed: context deadline exceeded')
    return []
  }
  return {
    // The site's values stand for what they render.
    plan: async ({ values }) => ({
      objects: edited(parseObjects(values), { ...release, isTested: false }),
      foreign: [],
      changes: [],
    }),
    planRemoval: async () => [],
    manifest: async () => [],
    async state(name) {
      const all = cluster().helm[name] ?? []
      return {
        revision: 1 + all.findLastIndex(({ status }) => status === 'deployed'),
        exists: all.length > 0,
      }
    },
    apply: async ({ part }) => deploy(part.name, release.version),
    test: async () => undefined,
    rollback: async (name, revision) =>
      revision === 0
        ? uninstall(name).then(() => [])
        : deploy(name, cluster().helm[name]![revision - 1]!.version),
    restoreCrds: async () => [],
    uninstall,
  }
}

export function releaseKey(seed = 1): KeyObject {
  return createPrivateKey({
    key: Buffer.concat([Buffer.from('302e020100300506032b657004220420', 'hex'), Buffer.alloc(32, seed)]),
    format: 'der',
    type: 'pkcs8',
  })
}

export function indexOf(
  version: string,
  names: readonly string[] = ['db', 'web'],
  blob = { sha256: '', bytes: 0, list: '' },
): AppIndex {
  return {
    format: 'muster app 1',
    name: 'shop',
    version,
    namespace: 'shop',
    architectures: ['amd64'],
    parts: names.map((name) => ({ name, chart: blob, values: [], apiVersions: [], isTested: false })),
    images: [
      {
        name: `example.com/web:${version}`,
        digest: `sha256:${blob.sha256}`,
        platforms: { amd64: { mediaType: '', manifest: blob, blobs: [] } },
      },
    ],
    helm: { amd64: blob },
    timeoutSeconds: 20,
    settleSeconds: 2,
    rollsBack: true,
    adopts: false,
  }
}

/** Writes a release of `shop` with one blob. */
export async function writeRelease(
  path: string,
  version: string,
  content: Uint8Array = Buffer.from(version),
  key = releaseKey(),
): Promise<string> {
  const store = await AppStore.open(`${path}.store`)
  const index = indexOf(version, undefined, await store.addBlob(ReadableStream.from([content])))
  const release = await readRelease(await store.addMeta(signIndex(index, key)), store.read, verifier)
  await writeStream(path, streamPack(await packOf(release, store.read)))
  return path
}
