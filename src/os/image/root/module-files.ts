import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync, zstdDecompressSync } from 'node:zlib'
import { MusterError } from '../../../errors/index.ts'
import { scratchDirectory } from '../../../system/disposable.ts'
import { runProgram } from '../run.ts'
import type { Kernel } from './boot-parts.ts'
import type { Root } from './root.ts'

/** The largest graphics drivers have about half of this. */
const moduleBytesMax = 256 * 2 ** 20

/**
 * Kernel modules without their compression, by their paths as `modules.dep` has them. Uses the directory `work`. Throws
 * ERR_IMAGE_COMMAND, ERR_IMAGE_CONTENT.
 */
export async function readModules(
  root: Root,
  kernel: Kernel,
  paths: readonly string[],
  work: string,
): Promise<ReadonlyMap<string, Buffer>> {
  mkdirSync(work, { recursive: true })
  using scratch = scratchDirectory(join(work, 'xz-'))
  const modules = new Map<string, Buffer>()
  // Node has no xz. The temporary files have numbers, not names from the root.
  const packed = new Map<string, string>()
  for (const [index, path] of paths.entries()) {
    const bytes = root.read(`${kernel.modules}/${path}`) ?? Buffer.alloc(0)
    if (path.endsWith('.xz')) {
      packed.set(path, join(scratch.path, String(index)))
      writeFileSync(join(scratch.path, `${index}.xz`), bytes)
    } else modules.set(path, decompressed(path, bytes))
  }
  // Unless it keeps its input, xz syncs each file.
  const files = [...packed.values()].map((file) => `${file}.xz`)
  if (files.length > 0) await runProgram(['xz', '--decompress', '--keep', '--', ...files])
  for (const [path, file] of packed) modules.set(path, readFileSync(file))
  return modules
}

function decompressed(path: string, bytes: Buffer): Buffer {
  const options = { maxOutputLength: moduleBytesMax }
  try {
    if (path.endsWith('.zst')) return zstdDecompressSync(bytes, options)
    return path.endsWith('.gz') ? gunzipSync(bytes, options) : bytes
  } catch {
    throw new MusterError('ERR_IMAGE_CONTENT', { detail: `the kernel module ${path} is damaged` })
  }
}
