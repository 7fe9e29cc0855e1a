import { mkdtemp, rm, rmdir, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { onShare } from '../adapters/backups/share.ts'
import { runProgram } from '../adapters/exec.ts'
import { AdminApi, writeMs } from '../adapters/k3s/apps/admin-api.ts'
import { Containerd } from '../adapters/k3s/apps/containerd.ts'
import { KubeLedger } from '../adapters/k3s/apps/ledger.ts'
import { HelmParts } from '../adapters/k3s/apps/parts.ts'
import { imagesOfPods } from '../adapters/k3s/apps/pod-images.ts'
import { KubeWorkloads } from '../adapters/k3s/apps/workloads.ts'
import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import { HelmProgram } from '../apps/helm.ts'
import { openPack, openPackFiles, writeStream } from '../apps/pack.ts'
import { appPaths } from '../apps/places.ts'
import type { AppPorts, OpenPack } from '../apps/ports.ts'
import { refused, unusable } from '../apps/release.ts'
import { readStick } from '../apps/stick-files.ts'
import type { AgentConfig } from '../config/index.ts'
import type { S3Target } from '../core/ports.ts'
import { MusterError } from '../errors/index.ts'
import { exists, namesIn } from '../system/files.ts'
import type { Environment } from '../system/proxy.ts'
import { Refusal } from '../system/refusal.ts'
import { monthOf, realTime } from '../system/time.ts'

// Composition root of the agent's applications. Only a node that has met one loads it.

interface AppPortsInit {
  readonly root: string
  readonly k3sPath: string
  readonly config: AgentConfig
}

export function createAppPorts({ root, k3sPath, config }: AppPortsInit, environment: Environment): AppPorts {
  const layout = layoutUnder(root)
  const kube = new KubeApi(layout, '127.0.0.1')
  const api = new AdminApi(kube)
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch
  return {
    ledger: new KubeLedger(api),
    workloads: new KubeWorkloads(api),
    images: new Containerd({
      ctr: [k3sPath, 'ctr'],
      socket: join(root, '/run/k3s/containerd/containerd.sock'),
      directory: join(layout.agent, 'containerd'),
      imagesOfPods: (node) => imagesOfPods(kube, node),
    }),
    helm(release, namespaces, pathOf, signal) {
      const program = release.helm[architecture]
      if (program === undefined)
        throw refused(`${release.name} ${release.version} is not built for ${architecture}`)
      const helm = new HelmProgram({
        run: runProgram,
        program: pathOf(program),
        kubeconfig: layout.kubeconfig,
        release,
        pathOf,
        signal,
      })
      // A small server may need seconds even to read a large CRD.
      return new HelmParts({ api: new AdminApi(kube, writeMs), helm, release, namespaces, signal })
    },
    async openChannel(reference, known, signal) {
      const { accessOf } = await import('../os/install/registries.ts')
      const { openPublishedPack } = await import('../apps/registry.ts')
      return openPublishedPack(reference, { access: await accessOf(root), signal }, known)
    },
    openStick: () => openStick(join(root, appPaths.stick)),
    offsite: config.backup && offsiteOf(root, config.backup, environment),
  }
}

/** A lab host's stick is a directory. */
async function openStick(device: string): Promise<OpenPack> {
  if ((await stat(device)).isDirectory())
    return { ...(await readStick(device)), [Symbol.asyncDispose]: async () => undefined }
  const directory = await mkdtemp(join(tmpdir(), 'muster-stick-'))
  const unmount = async (): Promise<void> => {
    await runProgram(['umount', '--lazy', directory])
    await rmdir(directory)
  }
  try {
    const { exitCode, stderr } = await runProgram([
      'mount',
      '-t',
      'vfat',
      '-o',
      'ro,noexec,nodev,nosuid',
      device,
      directory,
    ])
    if (exitCode !== 0)
      throw unusable('the stick', `it must be formatted as FAT32 (${stderr.split('\n')[0]})`)
    return { ...(await readStick(directory)), [Symbol.asyncDispose]: unmount }
  } catch (error) {
    await unmount()
    throw error
  }
}

function offsiteOf(
  root: string,
  backup: NonNullable<AgentConfig['backup']>,
  environment: Environment,
): AppPorts['offsite'] {
  const directory = backup.directory === undefined ? undefined : join(root, backup.directory)
  const own = join(root, appPaths.directory)
  const { s3, keptReleases: count } = backup
  /** Releases that only the directory still lacks. A retry must not upload them again in the same month. */
  const uploadedIn = new Map<string, string>()
  return {
    ...(directory !== undefined &&
      count !== undefined && {
        retention: {
          count,
          remove: (name) =>
            onShare(directory, async () => {
              // A share that is not mounted still has the file.
              await stat(directory)
              await rm(join(directory, name), { force: true })
            }),
        },
      }),
    async save(name, pack, bytes, signal) {
      const { requireRoom } = await import('../adapters/backups/offsite.ts')
      const write = async (path: string): Promise<void> => {
        if (await exists(path)) return
        await requireRoom(dirname(path), own, bytes)
        await writeStream(path, pack(), 0o600)
      }
      const upload = async (target: S3Target): Promise<void> => {
        if (uploadedIn.get(name) === monthOf(realTime)) return
        const { putObject } = await import('../adapters/backups/s3.ts')
        await putObject(target, { open: pack, bytes, name, signal, environment })
        uploadedIn.set(name, monthOf(realTime))
      }
      const results = await Promise.allSettled([
        directory && onShare(directory, () => write(join(directory, name))),
        s3 && upload(s3),
      ])
      for (const result of results) if (result.status === 'rejected') throw result.reason
      uploadedIn.delete(name)
    },
    async find(ending, whole, signal, credentials) {
      if (directory !== undefined) {
        const listing = onShare(directory, () => namesIn(directory))
        const names = await (s3 === undefined ? listing : listing.catch(() => []))
        const name = names.find((each) => each.endsWith(ending))
        if (name !== undefined) {
          const { head, read } = await onShare(directory, () => openPackFiles(name, [join(directory, name)]))
          return { head, read: (id) => onShare(directory, () => read(id)) }
        }
      }
      if (s3 === undefined || whole === undefined) return undefined
      const { getRange, sizeOf } = await import('../adapters/backups/s3.ts')
      const object = { name: whole, signal, environment }
      const reader = { ...s3, ...credentials }
      const bytes = await sizeOf(reader, object).catch((error: unknown) => {
        if (credentials !== undefined || !(error instanceof Refusal) || error.status !== 403) throw error
        throw new MusterError('ERR_APP_IN_BUCKET', { name: whole, detail: error.message }, { cause: error })
      })
      const read = (offset: number, count: number): Promise<Buffer> => getRange(reader, object, offset, count)
      return bytes === undefined ? undefined : openPack(whole, [{ bytes, read }])
    },
  }
}
