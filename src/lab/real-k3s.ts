import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { embeddedText } from '../system/embedded-text.ts'
import { hasOneTree } from './cgroups.ts'
import { type Enclosure, runInside } from './namespaces.ts'

// Gives each host private copies of the paths that k3s uses regardless of its flags. Hosts that shared them
// would kill each other's pods. All mounts are in the host's own namespace: they are gone with its power.

const k3sMounts = embeddedText(new URL('k3s-mounts.sh', import.meta.url))

/** Makes a host that has just been switched on fit for a real k3s. */
export async function prepareForK3s(
  enclosure: Enclosure,
  host: { readonly labDirectory: string; readonly root: string; readonly k3s: string },
): Promise<void> {
  await runInside(enclosure, ['sh', '-c', k3sMounts, 'sh', host.labDirectory, host.root])
  if (!hasOneTree()) allowOldControlGroups(host.root)
  linkImages(host.root, host.k3s)
}

/** From Kubernetes 1.35 on, the kubelet ends where it finds cgroup v1. */
function allowOldControlGroups(root: string): void {
  const directory = join(root, 'etc/rancher/k3s/config.yaml.d')
  mkdirSync(directory, { recursive: true, mode: 0o755 })
  // `+`: adds to the arguments that the plan sets.
  writeFileSync(join(directory, '90-lab.yaml'), 'kubelet-arg+:\n  - fail-cgroupv1=false\n')
}

/** Archives of images for k3s, in the directory `images` beside its binary. A lab has no way out to a registry. */
export function imagesBeside(k3s: string): readonly string[] {
  const directory = join(dirname(resolve(k3s)), 'images')
  try {
    return readdirSync(directory).map((name) => join(directory, name))
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return []
    throw error
  }
}

function linkImages(root: string, k3s: string): void {
  const directory = join(root, 'var/lib/rancher/k3s/agent/images')
  mkdirSync(directory, { recursive: true })
  for (const image of imagesBeside(k3s)) {
    const link = join(directory, basename(image))
    rmSync(link, { force: true })
    symlinkSync(image, link)
  }
}
