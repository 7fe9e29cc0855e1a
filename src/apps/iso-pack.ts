import { ftruncateSync, writeSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { openFile } from '../system/disposable.ts'
import { makeDirectory, readPart } from '../system/files.ts'
import { openPack, type PackContent, streamPack, writeStream } from './pack.ts'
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

export function removeFromIso({ path, offset }: PackPlace): void {
  using iso = openFile(path, 'r+')
  ftruncateSync(iso.fd, offset)
  writeSync(iso.fd, ''.padEnd(pointer.bytes), pointer.offset)
}

/** A part of a file or a device. */
export interface PackPlace {
  readonly path: string
  readonly offset: number
  readonly bytes: number
}

/** Undefined if this ISO or device has no applications. */
export async function appsOnMedia(path: string): Promise<PackPlace | undefined> {
  const field = await readPart(path, pointer.offset, pointer.bytes).catch(() => '')
  const [offset, bytes] = /^muster apps (\d+) (\d+) /.exec(field.toString())?.slice(1).map(Number) ?? []
  return offset === undefined || bytes === undefined ? undefined : { path, offset, bytes }
}

export async function* readPack({ path, offset, bytes }: PackPlace): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes;) {
    const part = await readPart(path, offset + at, Math.min(copyBytes, bytes - at))
    if (part.length === 0) throw unusable('the applications on the install media', 'they are truncated')
    at += part.length
    yield part
  }
}

/** Puts them where the agent below a root finds them. */
export async function copyApps(place: PackPlace, root: string): Promise<void> {
  const path = join(root, appPaths.media)
  await makeDirectory(dirname(path))
  await writeStream(path, readPack(place), 0o600)
}

/** Whether all their requests are for this site. Throws ERR_APP_RELEASE. */
export async function areAppsFor(networkId: string, { path, offset, bytes }: PackPlace): Promise<boolean> {
  const { head } = await openPack(path, [{ bytes, read: (at, count) => readPart(path, offset + at, count) }])
  return head.apps.every((each) => each.kind !== 'request' || each.request.networkId === networkId)
}
