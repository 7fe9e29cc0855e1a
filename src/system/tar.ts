// Writes tar streams. `tar-index.ts` reads them.

export const blockBytes = 512

/** A file, directory or link that a build adds. */
export interface NewEntry {
  readonly path: string
  readonly kind: 'file' | 'directory' | 'symlink'
  /** Permission bits, for example `0o755`. */
  readonly mode: number
  readonly content?: Buffer
  /** The file that has the content, instead of `content`: container images can be larger than a buffer. */
  readonly from?: string
  readonly target?: string
  readonly uid?: number
  readonly gid?: number
}

/** What the headers of an entry say. `link` is a hard link. */
export interface TarHead extends Pick<NewEntry, 'path' | 'mode' | 'target' | 'uid' | 'gid'> {
  readonly kind: NewEntry['kind'] | 'link'
  readonly xattrs?: ReadonlyMap<string, Buffer>
}

/** The first numbers that the fields of a header cannot hold. */
const idLimit = 8 ** 7
const sizeLimit = 8 ** 11

/** The headers of an entry with this many bytes. The same entry and time always give the same bytes. */
export function headOf(entry: TarHead, size: number, epochSeconds: number): Buffer {
  const name = entry.kind === 'directory' ? `${entry.path}/` : entry.path
  const { target = '', uid = 0, gid = 0 } = entry
  const xattrs = [...(entry.xattrs ?? [])].toSorted(([a], [b]) => (a < b ? -1 : 1))
  const pax = Buffer.concat([
    ...(Buffer.byteLength(name) > 100 ? [paxRecord('path', name)] : []),
    ...(Buffer.byteLength(target) > 100 ? [paxRecord('linkpath', target)] : []),
    ...(size >= sizeLimit ? [paxRecord('size', String(size))] : []),
    ...(uid >= idLimit ? [paxRecord('uid', String(uid))] : []),
    ...(gid >= idLimit ? [paxRecord('gid', String(gid))] : []),
    ...xattrs.map(([key, value]) => paxRecord(`SCHILY.xattr.${key}`, value)),
  ])
  const type = { file: '0', link: '1', symlink: '2', directory: '5' }[entry.kind]
  const header = headerOf(name, type, entry, size, epochSeconds)
  if (pax.length === 0) return header
  const extension = headerOf('pax', 'x', { mode: 0o644 }, pax.length, epochSeconds)
  return Buffer.concat([extension, pax, Buffer.alloc(paddingOf(pax.length)), header])
}

/** Bytes of an entry whose content is in memory. */
export function tarBytes(entry: TarHead & Pick<NewEntry, 'content'>, epochSeconds: number): Buffer {
  const { content = Buffer.alloc(0) } = entry
  return Buffer.concat([
    headOf(entry, content.length, epochSeconds),
    content,
    Buffer.alloc(paddingOf(content.length)),
  ])
}

/** Ends a tar stream. */
export const tarEnd: Buffer = Buffer.alloc(2 * blockBytes)

/** Zeroes that follow a content of this size. */
export function paddingOf(size: number): number {
  return (blockBytes - (size % blockBytes)) % blockBytes
}

function headerOf(
  name: string,
  type: string,
  { mode, uid = 0, gid = 0, target = '' }: Omit<TarHead, 'path' | 'kind'>,
  size: number,
  epochSeconds: number,
): Buffer {
  const header = Buffer.alloc(blockBytes)
  const octal = (value: number, at: number, bytes: number): void => {
    header.write(`${value.toString(8).padStart(bytes - 1, '0')}\0`, at, 'latin1')
  }
  header.write(name, 0, 100, 'utf8')
  octal(mode, 100, 8)
  octal(uid < idLimit ? uid : 0, 108, 8)
  octal(gid < idLimit ? gid : 0, 116, 8)
  octal(size < sizeLimit ? size : 0, 124, 12)
  octal(epochSeconds, 136, 12)
  header.write('        ', 148, 'latin1')
  header.write(type, 156, 'latin1')
  header.write(target, 157, 100, 'utf8')
  header.write('ustar\x0000', 257, 'latin1')
  const sum = header.reduce((total, byte) => total + byte, 0)
  header.write(`${sum.toString(8).padStart(6, '0')}\0 `, 148, 'latin1')
  return header
}

/** `<length> <key>=<value>\n`, where the length counts itself. */
function paxRecord(key: string, value: string | Buffer): Buffer {
  const rest = Buffer.concat([Buffer.from(` ${key}=`), Buffer.from(value), Buffer.from('\n')])
  let length = rest.length
  while (String(length).length + rest.length !== length) length = String(length).length + rest.length
  return Buffer.concat([Buffer.from(String(length)), rest])
}
