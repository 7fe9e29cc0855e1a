import { open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { makeDirectory, readPart } from '../system/files.ts'
import { type PackContent, streamPack, writeStream } from './pack.ts'
import { appPaths } from './places.ts'
import { unusable } from './release.ts'

// An ISO's applications are a pack behind its last partition, so adding them rewrites no file system. The field
// "application use" of its primary volume descriptor (ECMA-119, 8.4.32) says where.

const sectorBytes = 2_048
const pointer = { offset: 16 * sectorBytes + 883, bytes: 64 }
const copyBytes = 4 * 2 ** 20

export async function appendToIso(iso: string, content: PackContent, signal?: AbortSignal): Promise<void> {
  await using file = await open(iso, 'a')
  const { size: offset } = await file.stat()
  for await (const bytes of streamPack(content, signal)) await file.writeFile(bytes)
  const { size } = await file.stat()
  await file.writeFile(Buffer.alloc(sectorBytes - (size % sectorBytes)))
  await using head = await open(iso, 'r+')
  await head.write(`muster apps ${offset} ${size - offset}`.padEnd(pointer.bytes), pointer.offset)
  await head.sync()
}

/** If this ISO or device has applications, returns what copies them to where the agent below a root finds them. */
export async function appsOnMedia(device: string): Promise<((root: string) => Promise<void>) | undefined> {
  const field = await readPart(device, pointer.offset, pointer.bytes).catch(() => '')
  const [offset, bytes] = /^muster apps (\d+) (\d+) /.exec(field.toString())?.slice(1).map(Number) ?? []
  if (offset === undefined || bytes === undefined) return undefined
  async function* stream(from: number, to: number): AsyncGenerator<Uint8Array> {
    for (let at = from; at < to;) {
      const part = await readPart(device, at, Math.min(copyBytes, to - at))
      if (part.length === 0) throw unusable('the applications on the install media', 'they are truncated')
      at += part.length
      yield part
    }
  }
  return async (root) => {
    const path = join(root, appPaths.media)
    await makeDirectory(dirname(path))
    await writeStream(path, stream(offset, offset + bytes), 0o600)
  }
}
