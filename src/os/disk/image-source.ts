import { createReadStream } from 'node:fs'
import { open, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { imageFiles } from '../model/layout.ts'
import type { DiskRegion, ImageSource } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'

const readBytes = 1_024 * 1_024
const recordBytes = 512
/** An extended header has a few lines with names and numbers. */
const extendedBytesMax = 64 * 1_024

/**
 * Opens `dir:PATH` (an image's files, or install media with them below `muster/`) or `file:PATH` (a tar of them).
 * Throws ERR_IMAGE_SOURCE.
 */
export async function openImageSource(reference: string): Promise<ImageSource> {
  const [, kind, path] = /^(dir|file):(.+)$/s.exec(reference) ?? []
  if (kind === undefined || path === undefined)
    throw unreadable(reference, 'it does not begin with `dir:`, `file:` or `oci:`')
  return kind === 'dir' ? openDirectory(reference, path) : openTar(reference, path)
}

async function openDirectory(reference: string, path: string): Promise<ImageSource> {
  const below = join(path, imageFiles.directory)
  const top =
    (await isFile(join(path, imageFiles.manifest))) || !(await isFile(join(below, imageFiles.manifest)))
      ? path
      : below
  return {
    name: reference,
    async read(file, bytesMax) {
      const full = join(top, file)
      if (!(await isFile(full))) return undefined
      if ((await stat(full)).size > bytesMax)
        throw unreadable(reference, `${file} is larger than ${bytesMax} bytes`)
      return readFile(full).catch((error: unknown) => {
        throw unreadable(reference, (error as Error).message, error)
      })
    },
    open: (file, part) => readPart(reference, join(top, file), part),
    close: async () => {},
  }
}

/** Where a file is in an archive. */
interface TarEntry {
  readonly offset: number
  readonly bytes: number
}

async function openTar(reference: string, path: string): Promise<ImageSource> {
  const entries = await readTar(path).catch((error: unknown) => {
    throw unreadable(reference, (error as Error).message, error)
  })
  const stream = (file: string, part?: DiskRegion): AsyncIterable<Uint8Array> => {
    const entry = entries.get(file)
    if (entry === undefined) throw unreadable(reference, `it does not contain ${file}`)
    const { offset, bytes } = part ?? { offset: 0, bytes: entry.bytes }
    return readPart(reference, path, { offset: entry.offset + offset, bytes })
  }
  return {
    name: reference,
    async read(file, bytesMax) {
      const entry = entries.get(file)
      if (entry === undefined) return undefined
      if (entry.bytes > bytesMax) throw unreadable(reference, `${file} is larger than ${bytesMax} bytes`)
      const parts: Uint8Array[] = []
      for await (const part of stream(file)) parts.push(part)
      return Buffer.concat(parts)
    },
    open: stream,
    close: async () => {},
  }
}

/** Regular files of a tar archive (POSIX and GNU) by base name, so that it may have a directory at the top or not. */
async function readTar(path: string): Promise<ReadonlyMap<string, TarEntry>> {
  await using file = await open(path, 'r')
  const { size } = await file.stat()
  const entries = new Map<string, TarEntry>()
  const header = Buffer.alloc(recordBytes)
  let statedBytes: number | undefined
  for (let at = 0; at + recordBytes <= size;) {
    await file.read(header, 0, recordBytes, at)
    if (header.every((byte) => byte === 0)) break
    if (!hasChecksum(header)) throw new Error(`invalid tar header at byte ${at}`)
    const bytes = statedBytes ?? tarNumber(header.subarray(124, 136))
    statedBytes = undefined
    const kind = String.fromCharCode(header[156]!)
    const name = header.subarray(0, 100).toString().replace(/\0.*$/s, '')
    const offset = at + recordBytes
    if (offset + bytes > size) throw new Error(`it is truncated in ${name}`)
    if (kind === 'x') {
      const said = Buffer.alloc(Math.min(bytes, extendedBytesMax))
      await file.read(said, 0, said.length, offset)
      statedBytes = sizeIn(said)
    }
    if (kind === '0' || kind === '\0') entries.set(name.split('/').at(-1)!, { offset, bytes })
    at = offset + Math.ceil(bytes / recordBytes) * recordBytes
  }
  return entries
}

/** The size of the next file in an extended header of POSIX: from 8 GiB on, its own header has no room for it. */
function sizeIn(extended: Buffer): number | undefined {
  const found = /(?:^|\n)\d+ size=(\d+)\n/.exec(extended.toString('latin1'))?.[1]
  return found === undefined ? undefined : Number(found)
}

function hasChecksum(header: Buffer): boolean {
  const sum = header.reduce((total, byte, index) => total + (index >= 148 && index < 156 ? 0x20 : byte), 0)
  return sum === tarNumber(header.subarray(148, 156))
}

/** Reads octal digits, or the binary form that GNU uses for larger numbers. */
function tarNumber(field: Buffer): number {
  if ((field[0]! & 0x80) !== 0) return field.subarray(-6).readUIntBE(0, 6)
  return Number.parseInt(field.toString().replace(/[\0 ]/g, '') || '0', 8)
}

/** Reads a file, or a part of it. */
async function* readPart(reference: string, path: string, part?: DiskRegion): AsyncGenerator<Uint8Array> {
  if (part?.bytes === 0) return
  const range = part === undefined ? {} : { start: part.offset, end: part.offset + part.bytes - 1 }
  try {
    yield* createReadStream(path, { ...range, highWaterMark: readBytes })
  } catch (error) {
    throw unreadable(reference, (error as Error).message, error)
  }
}

async function isFile(path: string): Promise<boolean> {
  return stat(path).then(
    (status) => status.isFile(),
    () => false,
  )
}

function unreadable(source: string, detail: string, cause?: unknown): MusterError {
  return new MusterError('ERR_IMAGE_SOURCE', { source, detail }, cause === undefined ? {} : { cause })
}
