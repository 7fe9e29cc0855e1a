import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { readIsoFiles } from '../model/iso9660.ts'
import { imageFiles } from '../model/layout.ts'
import type { ImageSource } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { openFile } from '../../system/disposable.ts'
import { readAt } from '../../system/read-at.ts'
import { sbomFile } from './sbom/spdx.ts'
import { withoutLastDay } from '../../config/index.ts'
import { readUki, ukiHeadBytes } from '../model/uki.ts'

/** The files of an image, on an ISO or in a directory. */
export interface InstallMedia {
  readonly path: string
  readonly form: 'iso' | 'directory'
  /** Size of each file and its offset on the ISO, by its name below `muster/`. */
  readonly files: ReadonlyMap<string, { readonly bytes: number; readonly offset: number }>
  /** Reads a file, but at most its first `most` bytes. */
  readonly read: (name: string, most?: number) => Buffer
}

/** Opens an ISO or a directory with an image's files. Throws ERR_IMAGE_UNKNOWN when it is neither. */
export function openMedia(path: string): InstallMedia {
  if (!existsSync(path)) throw unknown(path, 'there is no such file')
  return statSync(path).isDirectory() ? openDirectory(path) : openIso(path)
}

function openIso(path: string): InstallMedia {
  const found = withFile(path, (descriptor) =>
    readIsoFiles((offset, bytes) => readAt(descriptor, offset, bytes)),
  )
  if (found === undefined) throw unknown(path, 'it has no readable ISO 9660 file system')
  const prefix = `${imageFiles.directory}/`
  const files = new Map(
    found
      .filter((file) => file.path.startsWith(prefix))
      .map((file) => [file.path.slice(prefix.length), file]),
  )
  const medium: InstallMedia = {
    path,
    form: 'iso',
    files,
    read: (name, most = Number.MAX_SAFE_INTEGER) => {
      const { offset, bytes } = fileOf(medium, name)
      const content = withFile(path, (descriptor) => readAt(descriptor, offset, Math.min(bytes, most)))
      if (content === undefined) throw unknown(path, `${name} is truncated`)
      return content
    },
  }
  return checked(medium)
}

function openDirectory(path: string): InstallMedia {
  const names = [...Object.values(imageFiles), sbomFile].filter((name) => existsSync(join(path, name)))
  const medium: InstallMedia = {
    path,
    form: 'directory',
    files: new Map(names.map((name) => [name, { bytes: statSync(join(path, name)).size, offset: 0 }])),
    read: (name, most = Number.MAX_SAFE_INTEGER) => {
      const { bytes } = fileOf(medium, name)
      if (bytes <= most) return readFileSync(join(path, name))
      return withFile(join(path, name), (descriptor) => readAt(descriptor, 0, most)) ?? Buffer.alloc(0)
    },
  }
  return checked(medium)
}

/** The files as a source, for reading small files and the beginnings of large ones. */
export function mediaAsSource(medium: InstallMedia): Pick<ImageSource, 'name' | 'read' | 'open'> {
  return {
    name: medium.path,
    read: async (name, most) => (medium.files.has(name) ? medium.read(name, most) : undefined),
    async *open(name, part) {
      yield medium.read(name, part && part.offset + part.bytes).subarray(part?.offset)
    },
  }
}

/** Size and place of a file. Throws ERR_IMAGE_UNKNOWN where the install media has no such file. */
export function fileOf(
  medium: InstallMedia,
  name: string,
): { readonly bytes: number; readonly offset: number } {
  const file = medium.files.get(name)
  if (file === undefined) throw unknown(medium.path, `it has no ${name}`)
  return file
}

function checked(medium: InstallMedia): InstallMedia {
  fileOf(medium, imageFiles.manifest)
  return medium
}

function withFile<T>(path: string, work: (descriptor: number) => T): T {
  using descriptor = openFile(path, 'r')
  return work(descriptor.fd)
}

function unknown(path: string, detail: string): MusterError {
  return new MusterError('ERR_IMAGE_UNKNOWN', { path, detail })
}

/** A cloud-config as install media holds it: padded with line feeds to `bytes`. Throws ERR_IMAGE_CONFIG_SIZE. */
export function paddedConfig(text: string, bytes: number): Buffer {
  const content = Buffer.from(text === '' || text.endsWith('\n') ? text : `${text}\n`)
  if (content.length > bytes)
    throw new MusterError('ERR_IMAGE_CONFIG_SIZE', { bytes: content.length, most: bytes })
  return Buffer.concat([content, Buffer.alloc(bytes - content.length, '\n')])
}

/** An image of a lower level refuses `muster.bootstrap.until`. */
const untilLevel = 6

/** The configuration as the image of these media reads it. */
export function configFor(media: InstallMedia, text: string): string {
  const entry = media.files.has(imageFiles.installed)
    ? media.read(imageFiles.installed, ukiHeadBytes)
    : undefined
  return ((entry && readUki(entry)?.level) ?? untilLevel) < untilLevel ? withoutLastDay(text) : text
}
