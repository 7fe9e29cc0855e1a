// Reads just enough of ISO 9660 (ECMA-119) to find a file: the volume descriptor and directory records. Names are those
// of Rock Ridge where it has them, else the plain ones without version.

const sectorBytes = 2_048

/** Reads exactly this many bytes of a medium, or undefined if it is shorter. */
export type ReadMedia = (offset: number, bytes: number) => Uint8Array | undefined

/** Where a file is on a medium. */
export interface IsoFile {
  readonly path: string
  readonly offset: number
  readonly bytes: number
}

/** Deepest nesting of directories. Our media have less, and a damaged one must not make us read forever. */
const depthMax = 8
/** Largest directory, in bytes. */
const directoryBytesMax = 1_024 * 1_024

/** All files of an ISO 9660 file system, or undefined if the medium holds none. */
export function readIsoFiles(read: ReadMedia): readonly IsoFile[] | undefined {
  // Descriptors begin at sector 16; the first is the primary one on every medium that we know.
  const volume = read(16 * sectorBytes, sectorBytes)
  if (volume === undefined || volume[0] !== 1 || plainText(volume.subarray(1, 6)) !== 'CD001')
    return undefined
  const top = recordAt(volume, 156)
  return top === undefined ? undefined : filesBelow(read, top, '', 0)
}

interface DirectoryRecord {
  readonly name: string
  readonly isDirectory: boolean
  /** The next record has the next part of the same file. */
  readonly continues: boolean
  readonly extent: number
  readonly bytes: number
  readonly length: number
}

function filesBelow(
  read: ReadMedia,
  directory: DirectoryRecord,
  prefix: string,
  depth: number,
): readonly IsoFile[] | undefined {
  if (depth > depthMax || directory.bytes > directoryBytesMax) return undefined
  const content = read(directory.extent * sectorBytes, directory.bytes)
  if (content === undefined) return undefined
  const files: IsoFile[] = []
  let parts: DirectoryRecord[] = []
  for (let at = 0; at < content.length;) {
    // A record never crosses a sector: a zero fills the rest of one.
    if (content[at] === 0) {
      at = (Math.floor(at / sectorBytes) + 1) * sectorBytes
      continue
    }
    const record = recordAt(content, at)
    if (record === undefined) return undefined
    at += record.length
    // The first two are the directory itself and the one above.
    if (record.name === '\0' || record.name === '\u0001') continue
    const path = `${prefix}${record.name}`
    if (!record.isDirectory) {
      parts.push(record)
      if (record.continues) continue
      const file = wholeFile(path, parts)
      if (file === undefined) return undefined
      files.push(file)
      parts = []
      continue
    }
    const below = filesBelow(read, record, `${path}/`, depth + 1)
    if (below === undefined) return undefined
    files.push(...below)
  }
  return files
}

/**
 * A size has 32 bits, so a file of 4 GiB or more has several records, one for each part. Undefined if the parts do not
 * lie one behind the other, as every program writes them.
 */
function wholeFile(path: string, parts: readonly DirectoryRecord[]): IsoFile | undefined {
  const offset = (parts[0]?.extent ?? 0) * sectorBytes
  let bytes = 0
  for (const part of parts) {
    if (part.extent * sectorBytes !== offset + bytes) return undefined
    bytes += part.bytes
  }
  return { path, offset, bytes }
}

/** A directory record (ECMA-119, 9.1); undefined if it is damaged. */
function recordAt(bytes: Uint8Array, at: number): DirectoryRecord | undefined {
  const length = bytes[at] ?? 0
  const nameLength = bytes[at + 32] ?? 0
  if (length < 34 || at + length > bytes.length || 33 + nameLength > length) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const plain = plainText(bytes.subarray(at + 33, at + 33 + nameLength))
  const systemUse = bytes.subarray(at + 33 + nameLength + ((nameLength + 1) % 2), at + length)
  return {
    name: rockRidgeName(systemUse) ?? plain.replace(/\.?;\d+$/, '').toLowerCase(),
    isDirectory: ((bytes[at + 25] ?? 0) & 2) !== 0,
    continues: ((bytes[at + 25] ?? 0) & 0x80) !== 0,
    extent: view.getUint32(at + 2, true),
    bytes: view.getUint32(at + 10, true),
    length,
  }
}

/** The name in `NM` entries of the system use field, or undefined. */
function rockRidgeName(systemUse: Uint8Array): string | undefined {
  let name: string | undefined
  for (let at = 0; at + 4 <= systemUse.length;) {
    const length = systemUse[at + 2] ?? 0
    if (length < 4 || at + length > systemUse.length) break
    const isName = plainText(systemUse.subarray(at, at + 2)) === 'NM' && length > 5
    // Flags 2 and 4 stand for `.` and `..`.
    if (isName && ((systemUse[at + 4] ?? 0) & 6) === 0) {
      name = (name ?? '') + new TextDecoder().decode(systemUse.subarray(at + 5, at + length))
    }
    at += length
  }
  return name
}

/** One character for each byte. */
function plainText(bytes: Uint8Array): string {
  return String.fromCharCode(...bytes)
}
