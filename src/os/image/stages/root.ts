import { rmSync } from 'node:fs'
import { Readable } from 'node:stream'
import { MusterError } from '../../../errors/index.ts'
import { sizeOf, streamContent } from '../root/content.ts'
import type { Inode, Root } from '../root/root.ts'
import { runProgram } from '../run.ts'
import { headOf, paddingOf, tarEnd } from '../../../system/tar.ts'

/**
 * Writes the squashfs of a root. Nothing is unpacked: mksquashfs reads a tar stream. The same content gives the same
 * bytes, whatever layers it came from: files are sorted, and all times are `epochSeconds`. The file is padded to 4096
 * bytes. Throws ERR_IMAGE_COMMAND, ERR_IMAGE_SQUASHFS.
 */
export async function makeSquashfs(
  root: Root,
  output: string,
  { epochSeconds, compression }: { readonly epochSeconds: number; readonly compression: number },
): Promise<void> {
  rmSync(output, { force: true })
  await runProgram(
    [
      ...(await asRoot()),
      ...['mksquashfs', '-', output, '-tar', '-noappend', '-quiet', '-no-progress'],
      // Otherwise the top directory would belong to the user who builds.
      ...['-root-mode', '0755', '-root-uid', '0', '-root-gid', '0'],
      ...['-comp', 'zstd', '-Xcompression-level', String(compression), '-b', '128K'],
      ...['-mkfs-time', String(epochSeconds), '-all-time', String(epochSeconds)],
    ],
    // mksquashfs refuses this variable together with the options for times.
    { input: Readable.from(archiveOf(root, epochSeconds)), environment: { SOURCE_DATE_EPOCH: undefined } },
  )
}

/** Words before the command. mksquashfs 4.5 ignores `-root-uid` for a tar stream, so it must believe that it is root. */
async function asRoot(): Promise<readonly string[]> {
  const version = /version (\d+\.\d+)/.exec(await runProgram(['mksquashfs', '-version']))?.[1] ?? ''
  const refuse = (): never => {
    throw new MusterError('ERR_IMAGE_SQUASHFS', { version })
  }
  if (/^([0-3]\.|4\.[0-4]$)/.test(version)) refuse()
  if (version !== '4.5' || (process.getuid?.() === 0 && process.getgid?.() === 0)) return []
  const unshare = ['unshare', '--map-root-user']
  await runProgram([...unshare, 'true']).catch(refuse)
  return unshare
}

async function* archiveOf(root: Root, epochSeconds: number): AsyncGenerator<Buffer> {
  const firstNames = new Map<Inode, string>()
  for (const [path, inode] of root.walk()) {
    const first = firstNames.get(inode)
    if (inode.kind !== 'file') yield headOf({ ...inode, path }, 0, epochSeconds)
    else if (first === undefined) {
      firstNames.set(inode, path)
      const size = sizeOf(inode.content)
      yield headOf({ ...inode, path }, size, epochSeconds)
      yield* streamContent(inode.content)
      yield Buffer.alloc(paddingOf(size))
    } else yield headOf({ path, kind: 'link', mode: inode.mode, target: first }, 0, epochSeconds)
  }
  yield tarEnd
}
