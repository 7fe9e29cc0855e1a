import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { embeddedText } from '../system/embedded-text.ts'
import { namesIn } from '../system/files.ts'
import { hasOneTree } from './cgroups.ts'
import { type Enclosure, runInside } from './namespaces.ts'
import type { LabState } from './state.ts'

// Gives each host private copies of the paths that k3s uses regardless of its flags. Hosts that shared them
// would kill each other's pods. All mounts are in the host's own namespace: they are gone with its power.

export const ownCgroups: string = embeddedText(new URL('own-cgroups.sh', import.meta.url))
export const sharedKernel: string = embeddedText(new URL('shared-kernel.sh', import.meta.url))
const k3sMounts = embeddedText(new URL('k3s-mounts.sh', import.meta.url))

/** Makes a host that has just been switched on fit to run pods. */
export async function prepareForPods(
  enclosure: Enclosure,
  lab: Omit<LabState, 'hosts'>,
  root: string,
): Promise<void> {
  await runInside(enclosure, ['sh', '-c', ownCgroups + k3sMounts + sharedKernel, 'sh', lab.directory, root])
  if (!hasOneTree()) allowOldControlGroups(root)
  if (lab.containerImages !== undefined) await linkImages(root, lab.containerImages)
  // A host that boots an image applies its whole configuration itself.
  if (lab.machine === undefined) await writeSiteFiles(root)
}

/** Writes the `write_files` of a host's cloud-config below its directory. It has no users, so they belong to root. */
async function writeSiteFiles(root: string): Promise<void> {
  const { readConfig } = await import('../config/index.ts')
  const { planWriteFiles } = await import('../os/boot/plan-files.ts')
  const { readIfThere, writeWhole } = await import('../os/boot/rooted-files.ts')
  const path = join(root, 'etc/muster/config.yaml')
  const files =
    readConfig([{ path, text: readFileSync(path, 'utf8') }], 'machine').config?.machine.writeFiles ?? []
  for (const file of [...planWriteFiles(files, false), ...planWriteFiles(files, true)]) {
    if (file.kind !== 'file') continue
    const before = file.append === true ? (readIfThere(root, file.path) ?? '') : ''
    writeWhole(root, file.path, Buffer.concat([Buffer.from(before), Buffer.from(file.content)]), {
      mode: file.mode ?? 0o644,
    })
  }
}

/** From Kubernetes 1.35 on, the kubelet ends where it finds cgroup v1. */
export function allowOldControlGroups(root: string): void {
  const directory = join(root, 'etc/rancher/k3s/config.yaml.d')
  mkdirSync(directory, { recursive: true, mode: 0o755 })
  // `+`: adds to the arguments that the plan sets.
  writeFileSync(join(directory, '90-lab.yaml'), 'kubelet-arg+:\n  - fail-cgroupv1=false\n')
}

async function linkImages(root: string, images: string): Promise<void> {
  const directory = join(root, 'var/lib/rancher/k3s/agent/images')
  mkdirSync(directory, { recursive: true })
  for (const name of await namesIn(images)) {
    const link = join(directory, name)
    rmSync(link, { force: true })
    symlinkSync(join(images, name), link)
  }
  // As the muster OS leaves it after a power cut.
  writeFileSync(join(directory, '.cache.json'), '')
}
