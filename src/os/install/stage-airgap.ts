import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { copyFile, mkdir, mkdtemp, rename, rm, rmdir, stat, statfs } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { RunProgram } from '../../core/ports.ts'
import { exists, namesIn } from '../../system/files.ts'
import { systemPaths } from '../model/layout.ts'
import type { DiskRegion, DiskTarget } from '../ports.ts'

const agentDirectory = '/var/lib/rancher/k3s/agent'
/** The next boot removes these copies. */
const prefix = 'muster-staged-'
/** The copy, the layers in containerd and their unpacked form take up to this many times the size of an archive. */
const growth = 8
/** With less free space, the kubelet evicts pods. */
const freeShareMin = 0.05

/**
 * Gives the running k3s the container images of the verified OS image in `slot`: the first upgraded server updates
 * CoreDNS, whose pods may land on any node. k3s imports what appears in its images directory. Throws if it cannot.
 */
export async function stageAirgap(
  {
    run,
    root,
    disk,
  }: { readonly run: RunProgram; readonly root: string; readonly disk: Pick<DiskTarget, 'path' | 'read'> },
  slot: DiskRegion,
): Promise<void> {
  const isSquashfs = Buffer.from(await disk.read(slot.offset, 4_096)).toString('latin1', 0, 4) === 'hsqs'
  if (!isSquashfs || !(await exists(join(root, agentDirectory)))) return
  const mounted = await mkdtemp(join(tmpdir(), 'muster-slot-'))
  const options = `ro,nodev,noexec,nosuid,loop,offset=${slot.offset},sizelimit=${slot.bytes}`
  try {
    const { exitCode, stderr } = await run(['mount', '-t', 'squashfs', '-o', options, disk.path, mounted])
    if (exitCode !== 0) throw new Error(stderr.trim())
    await copyArchives(join(mounted, systemPaths.airgap), root)
  } finally {
    await run(['umount', '--lazy', mounted])
    await rmdir(mounted)
  }
}

async function copyArchives(from: string, root: string): Promise<void> {
  const images = join(root, agentDirectory, 'images')
  await mkdir(images, { recursive: true })
  for (const name of await namesIn(images)) if (name.startsWith(prefix)) await rm(join(images, name))
  // k3s ignores this ending.
  const partial = join(images, `${prefix}copy.partial`)
  for (const name of await namesIn(from)) {
    const [staged, running] = [join(from, name), join(root, systemPaths.airgap, name)]
    if ((await exists(running)) && (await digestOf(running)) === (await digestOf(staged))) continue
    const { bavail, blocks, bsize } = await statfs(images)
    if ((bavail - blocks * freeShareMin) * bsize < growth * (await stat(staged)).size)
      throw new Error(`${agentDirectory} has too little free space for ${name}`)
    await copyFile(staged, partial)
    await rename(partial, join(images, `${prefix}${name}`))
  }
}

async function digestOf(path: string): Promise<string> {
  const hash = createHash('sha256')
  await pipeline(createReadStream(path), hash)
  return hash.digest('hex')
}
