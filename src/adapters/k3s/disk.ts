import { rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { ownedPaths } from '../../core/k3s/files.ts'
import { kubeletShutdown } from '../../core/k3s/shutdown.ts'
import type { FileIntent, K3sFile } from '../../core/k3s/types.ts'
import { namesIn, writeDurably } from '../../system/files.ts'
import { readPolled } from '../../system/polled-files.ts'
import type { K3sLayout } from './layout.ts'

/** Reads muster's own k3s files under a root, for `fingerprintOf`. */
export async function readOwned(root: string): Promise<readonly FileIntent[]> {
  const found: FileIntent[] = []
  for (const path of ownedPaths) {
    const content = await readPolled(join(root, path))
    if (content === undefined) continue
    found.push({ path, content, mode: (await stat(join(root, path))).mode & 0o777 })
  }
  return found
}

/** The files in which k3s looks for flags, in its order: `base`, then those in the directory beside it. */
export async function readK3sFiles(root: string, base: string): Promise<readonly K3sFile[]> {
  const directory = `${base}.d`
  const names = (await namesIn(directory)).filter((name) => /\.ya?ml$/i.test(name))
  const found: K3sFile[] = []
  for (const path of [base, ...names.map((name) => join(directory, name))]) {
    const text = await readPolled(path)
    if (text !== undefined) found.push({ path: path.slice(root.length), text })
  }
  return found
}

/** Writes these files and deletes muster's other k3s files. Returns whether anything was different. */
export async function writeOwned(root: string, files: readonly FileIntent[]): Promise<boolean> {
  const before = await readOwned(root)
  let changed = false
  for (const file of files) {
    const held = before.find((entry) => entry.path === file.path)
    if (held?.content === file.content && held.mode === file.mode) continue
    await writeDurably(join(root, file.path), file.content, file.mode)
    changed = true
  }
  for (const stale of before.filter((entry) => !files.some((file) => file.path === entry.path))) {
    await rm(join(root, stale.path))
    changed = true
  }
  return changed
}

/** Lets the kubelet delay a shutdown of its machine until its pods have ended. It reads this when k3s starts. */
export async function writeKubeletShutdown({ agent }: K3sLayout): Promise<void> {
  const path = join(agent, 'etc/kubelet.conf.d', kubeletShutdown.path)
  if ((await readPolled(path)) !== kubeletShutdown.text) await writeDurably(path, kubeletShutdown.text, 0o600)
}

/**
 * containerd records a layer as unpacked while its files are only in memory, and never unpacks it again: after a power
 * cut they would stay empty. Pulls need a setting of their own, because they bypass the diff service. k3s imports one of
 * the two directories when it starts, by the version of its template.
 */
export async function writeContainerdSync({ agent }: K3sLayout): Promise<void> {
  for (const [directory, version, images] of [
    ['config-v3.toml.d', 3, 'io.containerd.cri.v1.images'],
    ['config.toml.d', 2, 'io.containerd.grpc.v1.cri'],
  ] as const) {
    const path = join(agent, 'etc/containerd', directory, '10-muster.toml')
    const text = `# Written by muster. A file with a later name overrides it.
version = ${version}

[plugins.'io.containerd.service.v1.diff-service']
sync_fs = true

[plugins.'${images}']
image_pull_with_sync_fs = true
`
    if ((await readPolled(path)) !== text) await writeDurably(path, text, 0o600)
  }
}
