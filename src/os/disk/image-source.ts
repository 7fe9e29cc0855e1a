import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { baseMark, imageFiles } from '../model/layout.ts'
import type { DiskRegion, ImageSource } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { isFile } from '../../system/files.ts'
import { indexTar } from '../../system/tar-index.ts'
import { openFile } from '../../system/disposable.ts'
import { readAt } from '../../system/read-at.ts'
import { readIsoFiles } from '../model/iso9660.ts'

const readBytes = 1_024 * 1_024

/**
 * Opens `dir:PATH` (an image's files, or install media with them below `muster/`) or `file:PATH` (a tar or an ISO).
 * Throws ERR_IMAGE_SOURCE.
 */
export async function openImageSource(reference: string): Promise<ImageSource> {
  const [, kind, path] = /^(dir|file):(.+)$/s.exec(reference) ?? []
  if (kind === undefined || path === undefined)
    throw unreadable(reference, 'it does not begin with `dir:`, `file:` or `oci:`')
  return kind === 'dir' ? openDirectory(reference, path) : openArchive(reference, path)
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

async function openArchive(reference: string, path: string): Promise<ImageSource> {
  const entries = await readIndex(path).catch((error: unknown) => {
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

/** Regular files of an ISO or a tar archive by base name, so that it may have a directory at the top or not. */
async function readIndex(file: string): Promise<ReadonlyMap<string, DiskRegion>> {
  using opened = openFile(file, 'r')
  const onIso = readIsoFiles((offset, bytes) => readAt(opened.fd, offset, bytes))
  if (onIso !== undefined) return new Map(onIso.map((each) => [each.path.split('/').at(-1)!, each]))
  if (readAt(opened.fd, 0, baseMark.length)?.toString() === baseMark)
    throw new Error('it is a base image: make an ISO of it with `muster iso --base`, and use that')
  const entries = new Map<string, DiskRegion>()
  // The manifest has a digest of each file, so the archive needs no end marker.
  for (const { name, type, content } of indexTar({ file, offset: 0, size: (await stat(file)).size }, true))
    if (type === '0') entries.set(name.split('/').at(-1)!, { offset: content.offset, bytes: content.size })
  return entries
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

function unreadable(source: string, detail: string, cause?: unknown): MusterError {
  return new MusterError('ERR_IMAGE_SOURCE', { source, detail }, cause === undefined ? {} : { cause })
}
