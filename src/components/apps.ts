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
import { exists, namesIn } from '../system/files.ts'
import type { Environment } from '../system/proxy.ts'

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
  /** Releases that only the directory still lacks. A retry must not upload them again. */
  const inBucket = new Set<string>()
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
        await requireRoom(dirname(path), own, bytes)
        await writeStream(path, pack(), 0o600)
      }
      const upload = async (path: string): Promise<void> => {
        if (s3 === undefined) return
        const { putObject } = await import('../adapters/backups/s3.ts')
        await putObject(s3, { path, bytes: (await stat(path)).size, name, signal, environment })
      }
      const uploadFromHere = async (): Promise<void> => {
        const path = join(own, 'offsite.app')
        if (s3 === undefined) return
        try {
          await write(path)
          await upload(path)
        } finally {
          await rm(path, { force: true })
        }
      }
      if (directory === undefined) return uploadFromHere()
      const path = join(directory, name)
      try {
        await onShare(directory, async () => (await exists(path)) || write(path))
      } catch (error) {
        if (!inBucket.has(name)) await uploadFromHere()
        inBucket.add(name)
        throw error
      }
      if (!inBucket.delete(name)) await onShare(directory, () => upload(path))
    },
    async find(ending, whole, signal) {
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
      const bytes = await sizeOf(s3, object)
      const read = (offset: number, count: number): Promise<Buffer> => getRange(s3, object, offset, count)
      return bytes === undefined ? undefined : openPack(whole, [{ bytes, read }])
    },
  }
}
