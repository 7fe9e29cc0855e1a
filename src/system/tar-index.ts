import { isUtf8 } from 'node:buffer'
import { readSync } from 'node:fs'
import { blockBytes, paddingOf } from './tar.ts'
import { DamagedInput, quoted } from './damaged.ts'
import { openFile } from './disposable.ts'

// Reads the headers of a tar archive. Nothing is unpacked: the content of a file stays where it is in the archive.

/** Names and extended attributes are far smaller. */
const extendedBytesMax = 1_048_576

/** A part of a file on this machine. */
export interface FileRange {
  readonly file: string
  readonly offset: number
  readonly size: number
}

/** One entry of an archive. */
export interface TarEntry {
  /** As the archive has it, unchecked. */
  readonly name: string
  /** Type flag: `0` file, `1` hard link, `2` symbolic link, `5` directory, … */
  readonly type: string
  readonly target: string
  readonly mode: number
  readonly uid: number
  readonly gid: number
  readonly xattrs: ReadonlyMap<string, Buffer>
  readonly content: FileRange
}

/**
 * The entries of an archive in the formats ustar, pax or GNU. Throws DamagedInput.
 * @param isVerified whether a digest proves that it is complete: some tools write no end marker after a layer
 */
export function* indexTar(archive: FileRange, isVerified = false): Generator<TarEntry> {
  using opened = openFile(archive.file, 'r')
  const read = (at: number, size: number): Buffer => {
    if (at + size > archive.size) throw truncated()
    const bytes = Buffer.alloc(size)
    readSync(opened.fd, bytes, 0, size, archive.offset + at)
    return bytes
  }
  let extended = new Map<string, Buffer>()
  let at = 0
  for (;;) {
    if (isVerified && at >= archive.size) return
    const header = read(at, blockBytes)
    if (header.every((byte) => byte === 0)) return
    checkSum(header, at)
    const type = String.fromCharCode(header[156] ?? 0).replace(/[\0 7]/, '0')
    const isExtension = 'xgLK'.includes(type)
    const size = isExtension ? numberAt(header, 124, 12) : sizeOf(header, type, extended)
    const offset = at + blockBytes
    if (offset + size > archive.size) throw truncated()
    at = offset + size + paddingOf(size)
    if (isExtension) {
      if (size > extendedBytesMax) throw new DamagedInput(`a tar header has ${size} bytes`)
      for (const [key, value] of extensionsOf(type, read(offset, size))) extended.set(key, value)
      continue
    }
    yield entryOf(header, type, extended, { file: archive.file, offset: archive.offset + offset, size })
    extended = new Map()
  }
}

function truncated(): DamagedInput {
  return new DamagedInput('the tar archive is truncated')
}

const otherFormats: readonly (readonly [magic: string, name: string])[] = [
  ['PK\x03\x04', 'a ZIP archive, such as a CI artifact: unzip it first'],
  ['hsqs', 'a squashfs image: convert it with sqfs2tar'],
  ['QFI\xfb', 'a qcow2 disk image'],
  ['07070', 'a cpio archive'],
  ['\x1f\x8b', 'compressed once more with gzip'],
  ['\xff\xfe', "UTF-16 text, as PowerShell's `>` writes it: export it with --output"],
]

function checkSum(header: Buffer, at: number): void {
  let sum = 0
  for (let index = 0; index < blockBytes; index++)
    sum += index >= 148 && index < 156 ? 0x20 : (header[index] ?? 0)
  if (sum === Number.parseInt(header.toString('latin1', 148, 156), 8)) return
  if (at > 0) throw new DamagedInput(`the tar header at byte ${at} is damaged`)
  const format = otherFormats.find(([magic]) => header.toString('latin1').startsWith(magic))?.[1]
  throw new DamagedInput(`it is not a tar archive${format === undefined ? '' : `, but ${format}`}`)
}

/** Links, devices and directories have no content, whatever their header says. */
function sizeOf(header: Buffer, type: string, extended: ReadonlyMap<string, Buffer>): number {
  return '123456'.includes(type) ? 0 : (decimal(extended.get('size')) ?? numberAt(header, 124, 12))
}

function entryOf(
  header: Buffer,
  type: string,
  extended: ReadonlyMap<string, Buffer>,
  content: FileRange,
): TarEntry {
  const field = (from: number, to: number): string => textOf(header.subarray(from, to))
  const prefix = (): string => (header.toString('latin1', 257, 263) === 'ustar\0' ? field(345, 500) : '')
  const [path, target] = [extended.get('path'), extended.get('linkpath')]
  const name = path === undefined ? [prefix(), field(0, 100)].filter(Boolean).join('/') : textOf(path)
  const keys = [...extended.keys()]
  if (type === 'S' || keys.some((key) => key.startsWith('GNU.sparse.')))
    throw new DamagedInput(`${quoted(name)} is a sparse file: create the archive without --sparse`)
  const attribute = 'SCHILY.xattr.'
  const xattrs = [...extended].filter(([key]) => key.startsWith(attribute))
  return {
    name,
    type,
    target: target === undefined ? field(157, 257) : textOf(target),
    mode: numberAt(header, 100, 8) & 0o7777,
    uid: decimal(extended.get('uid')) ?? numberAt(header, 108, 8),
    gid: decimal(extended.get('gid')) ?? numberAt(header, 116, 8),
    xattrs: new Map(xattrs.map(([key, value]) => [key.slice(attribute.length), value])),
    content,
  }
}

/** What an extended header says about the next entry, with the keys of pax. */
function extensionsOf(type: string, body: Buffer): readonly (readonly [string, Buffer])[] {
  if (type === 'g') return []
  if (type !== 'x') return [[type === 'L' ? 'path' : 'linkpath', body]]
  const records: [string, Buffer][] = []
  for (let at = 0; at < body.length;) {
    const space = body.indexOf(' ', at)
    const equals = body.indexOf('=', space)
    const end = at + Number(body.toString('latin1', at, space))
    if (space === -1 || equals === -1 || !(end > equals && end <= body.length))
      throw new DamagedInput('an extended tar header is damaged')
    records.push([body.toString('utf8', space + 1, equals), body.subarray(equals + 1, end - 1)])
    at = end
  }
  return records
}

function decimal(value: Buffer | undefined): number | undefined {
  return value === undefined ? undefined : checked(Number(value.toString('latin1')))
}

function numberAt(header: Buffer, at: number, bytes: number): number {
  if (((header[at] ?? 0) & 0x80) !== 0) return checked(header.readUIntBE(at + bytes - 6, 6))
  return checked(Number.parseInt(textOf(header.subarray(at, at + bytes)).trim() || '0', 8))
}

function checked(value: number): number {
  if (Number.isSafeInteger(value) && value >= 0) return value
  throw new DamagedInput('a tar header has an invalid number')
}

function textOf(bytes: Buffer): string {
  const end = bytes.indexOf(0)
  const text = end === -1 ? bytes : bytes.subarray(0, end)
  if (!isUtf8(text)) throw new DamagedInput(`the name ${quoted(text.toString())} is not UTF-8`)
  return text.toString()
}
