/** One entry of an initrd. */
export interface CpioEntry {
  readonly path: string
  /** File type and permission bits, as in `stat`. */
  readonly mode: number
  /** Content of a file, target of a symbolic link; empty for a directory. */
  readonly content: Buffer
  /** Major and minor number of a device. */
  readonly device?: readonly [number, number]
}

const directoryType = 0o040000

/**
 * A cpio archive in the format that the kernel reads (`newc`). The same entries give the same bytes: they are sorted by
 * path, numbered in that order, and owned by root, without times. `more` are behind all others: what changes more often must
 * not move the rest, since machines fetch only what is new.
 */
export function cpioArchive(entries: readonly CpioEntry[], more: readonly CpioEntry[] = []): Buffer {
  const parts = [...sorted(entries), ...sorted(more)].map((entry, index) => entryBytes(entry, index + 1))
  const trailer = entryBytes({ path: 'TRAILER!!!', mode: 0, content: Buffer.alloc(0) }, 0)
  return padTo(Buffer.concat([...parts, trailer]), 512)
}

/** Entries for files by their paths, and for the directories above them. */
export function cpioFiles(files: ReadonlyMap<string, Buffer>, mode: number): readonly CpioEntry[] {
  const parents = [...files.keys()].flatMap((path) =>
    [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index)),
  )
  return [
    ...[...new Set(parents)].map((path) => ({ path, mode: directoryType | 0o755, content: Buffer.alloc(0) })),
    ...[...files].map(([path, content]) => ({ path, mode: 0o100000 | mode, content })),
  ]
}

function sorted(entries: readonly CpioEntry[]): readonly CpioEntry[] {
  return entries.toSorted((a, b) => Buffer.compare(Buffer.from(a.path), Buffer.from(b.path)))
}

function entryBytes(entry: CpioEntry, inode: number): Buffer {
  const name = Buffer.from(`${entry.path}\0`)
  const [major, minor] = entry.device ?? [0, 0]
  const links = (entry.mode & directoryType) === directoryType ? 2 : 1
  const numbers = [
    inode,
    entry.mode,
    0,
    0,
    links,
    0,
    entry.content.length,
    0,
    0,
    major,
    minor,
    name.length,
    0,
  ]
  const header = `070701${numbers.map((number) => number.toString(16).padStart(8, '0')).join('')}`
  return Buffer.concat([padTo(Buffer.concat([Buffer.from(header), name]), 4), padTo(entry.content, 4)])
}

function padTo(bytes: Buffer, alignment: number): Buffer {
  const rest = bytes.length % alignment
  return rest === 0 ? bytes : Buffer.concat([bytes, Buffer.alloc(alignment - rest)])
}
