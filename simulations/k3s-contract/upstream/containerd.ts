import { once } from 'node:events'
import { createReadStream, mkdirSync, readdirSync, statSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { createGunzip, createZstdDecompress } from 'node:zlib'
import { log, read, untilDone, write } from '../process.ts'
import type { Components } from './components.ts'
import { run } from './components.ts'
import { cniDirectory, forgetStaleSubnet } from './flannel.ts'

const state = '/run/k3s/containerd'
const streamPort = 10_010
export const containerdSocket: string = `${state}/containerd.sock`

/** The command line of `k3s ctr`. This containerd may be too old for `sync_fs`, so an import ends with a sync. */
export function ctr(words: readonly string[]): readonly string[] {
  const line = ['ctr', '--address', containerdSocket, '--namespace', 'k8s.io', ...words]
  const isImport = words.includes('import') && !words.includes('--help')
  return isImport ? ['sh', '-c', '"$@" && sync -f /var/lib/rancher/k3s', 'sh', ...line] : line
}

export interface ContainerdInit {
  readonly data: string
  readonly components: Components
  readonly hasFlannel: boolean
  readonly sandboxImage: string
}

/** Starts containerd at k3s' paths, and imports the archives in `agent/images` (k3s pkg/agent/containerd). */
export async function startContainerd(init: ContainerdInit, signal: AbortSignal): Promise<void> {
  const { data, components } = init
  const config = join(data, 'agent/etc/containerd/config.toml')
  write(config, configOf(init))
  forgetStaleSubnet(data)
  components.start('containerd', { config })
  await untilDone('Waiting for containerd startup', reachCri, signal)
  const images = join(data, 'agent/images')
  mkdirSync(images, { recursive: true })
  for (const name of readdirSync(images).filter((each) => /\.(tar|tar\.gz|tgz|tar\.zst|tzst)$/.test(each))) {
    if (signal.aborted) return
    await importOnce(join(images, name), join(data, 'agent/containerd/imported', name)).catch(
      (error: unknown) => log('error', `Failed to import ${name}: ${String(error)}`),
    )
  }
}

/** The socket answers while CRI still recovers its containers, and the kubelet would exit. This port opens after that. */
async function reachCri(): Promise<void> {
  const socket = connect(streamPort, '127.0.0.1')
  await once(socket, 'connect')
  socket.destroy()
  // Not `version`: that creates an id file, and fails permanently once a power cut has emptied it.
  await run(ctr(['namespaces', 'list']))
}

async function importOnce(archive: string, mark: string): Promise<void> {
  const { size, mtimeMs } = statSync(archive)
  if (read(mark) === `${size} ${mtimeMs}`) return
  await run(ctr(['images', 'import', '-']), decompressed(archive))
  write(mark, `${size} ${mtimeMs}`)
  log('info', `Imported images from ${archive}`)
}

function decompressed(archive: string): Readable {
  const file = createReadStream(archive)
  if (archive.endsWith('.tar')) return file
  return file.compose(archive.endsWith('gz') ? createGunzip() : createZstdDecompress())
}

/** The plugin `opt` and AppArmor would change the machine that runs the lab, which may also forbid low OOM scores. */
function configOf({ data, hasFlannel, sandboxImage }: ContainerdInit): string {
  return `version = 2
root = "${join(data, 'agent/containerd')}"
state = "${state}"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]

[grpc]
  address = "${containerdSocket}"

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${sandboxImage}"
  stream_server_port = "${streamPort}"
  enable_unprivileged_ports = true
  disable_apparmor = true
  restrict_oom_score_adj = true

[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
  conf_dir = "${hasFlannel ? cniDirectory(data) : '/etc/cni/net.d'}"
`
}
