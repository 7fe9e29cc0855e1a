import { DamagedInput, quoted } from '../../../system/damaged.ts'
import { type Directory, type Inode, linksMax, newDirectory, type Root } from './root.ts'
import { type FileRange, indexTar, type TarEntry } from '../../../system/tar-index.ts'

// Applies a layer to a root, by the rules of the OCI image specification.

/** A Debian system with a desktop has a quarter of this. Each entry takes memory during a build. */
export const entriesMax = 1_000_000

/** Extended attributes are held in memory. A security label for each of a million files is less. */
const xattrBytesMax = 64 * 2 ** 20

/** Limits of Linux for a path and for a name in it. The depth bounds recursion. */
const pathBytesMax = 4_095
const nameBytesMax = 255
const depthMax = 128

const whiteout = '.wh.'
const opaque = '.wh..wh..opq'

/**
 * Puts the entries of an uncompressed layer on top of a root, and returns their number, with the directories that they
 * imply. Throws DamagedInput.
 * @param options.room how many entries it may have
 */
export function applyLayer(
  root: Root,
  layer: FileRange,
  { isVerified = false, room = entriesMax }: { readonly isVerified?: boolean; readonly room?: number } = {},
): number {
  const entries: (readonly [readonly string[], TarEntry])[] = []
  let files = 0
  let xattrBytes = 0
  const count = (): void => {
    if (++files > room) throw new DamagedInput(`the root has more than ${entriesMax} files`)
  }
  for (const entry of indexTar(layer, isVerified)) {
    count()
    for (const value of entry.xattrs.values()) xattrBytes += value.length
    if (xattrBytes > xattrBytesMax)
      throw new DamagedInput('a layer has more than 64 MiB of extended attributes')
    entries.push([namesOf(entry.name), entry])
  }
  const isWhiteout = (names: readonly string[]): boolean => names.some((name) => name.startsWith(whiteout))
  // A whiteout hides only what lower layers have, wherever it is in its own layer.
  for (const [names] of entries) if (isWhiteout(names)) hide(root, names)
  for (const [names, entry] of entries)
    if (!isWhiteout(names) && names.length > 0) put(root, names, entry, count)
  return files
}

function namesOf(path: string): readonly string[] {
  const names = path.split('/').filter((name) => name !== '' && name !== '.')
  if (names.includes('..')) throw new DamagedInput(`the path ${quoted(path)} contains ".."`)
  const isTooLong =
    Buffer.byteLength(path) > pathBytesMax || names.some((name) => Buffer.byteLength(name) > nameBytesMax)
  if (isTooLong || names.length > depthMax) throw new DamagedInput(`the path ${quoted(path)} is too long`)
  return names
}

function hide(root: Root, names: readonly string[]): void {
  // Links are not followed: this layer may replace one with the directory that has the whiteout.
  let parent: Inode | undefined = root.top
  for (const name of names.slice(0, -1))
    parent = parent?.kind === 'directory' ? parent.children.get(name) : undefined
  if (parent?.kind !== 'directory') return
  const name = names.at(-1) ?? ''
  if (name === opaque) parent.children.clear()
  else parent.children.delete(name.slice(whiteout.length))
}

function put(root: Root, names: readonly string[], entry: TarEntry, onCreated: () => void): void {
  const { children } = parentOf(root, names, entry, onCreated)
  const name = names.at(-1) ?? ''
  const inode = inodeOf(root, entry, children.get(name))
  if (inode === undefined) children.delete(name)
  else children.set(name, inode)
}

/** Undefined for devices and pipes: an image is mounted with `nodev`, and programs create their own pipes. */
function inodeOf(root: Root, entry: TarEntry, previous: Inode | undefined): Inode | undefined {
  const { type, mode, uid, gid, target, content } = entry
  if (Math.max(uid, gid) >= 2 ** 32) throw new DamagedInput(`${quoted(entry.name)} has an invalid owner`)
  // Labels and overlay marks belong to the machine that built the layer. squashfs stores no other namespaces.
  const kept = [...entry.xattrs].filter(([key]) =>
    /^(user|trusted|security)\.(?!(fuse)?overlay|selinux$|containers\.)/.test(key),
  )
  const attributes = { mode, uid, gid, ...(kept.length === 0 ? {} : { xattrs: new Map(kept) }) }
  if (type === '0') return { ...attributes, kind: 'file', content }
  if (type === '1') return linked(root, entry)
  if (type === '2' && (target === '' || Buffer.byteLength(target) > pathBytesMax))
    throw new DamagedInput(`the target of the link ${quoted(entry.name)} is empty or too long`)
  if (type === '2') return { ...attributes, mode: 0o777, kind: 'symlink', target }
  if (type === '5')
    return {
      ...attributes,
      kind: 'directory',
      children: previous?.kind === 'directory' ? previous.children : new Map(),
    }
  if ('346'.includes(type)) return undefined
  throw new DamagedInput(`${quoted(entry.name)} has the unknown tar type ${quoted(type)}`)
}

function linked(root: Root, { name, target }: TarEntry): Inode {
  const refuse = (why: string): DamagedInput =>
    new DamagedInput(`the hard link ${quoted(name)} points to ${quoted(target)}, ${why}`)
  const names = target.split('/')
  if (target.startsWith('/') || names.includes('..')) throw refuse('outside the archive')
  const parent = root.find(names.slice(0, -1).join('/'))
  const found = parent?.kind === 'directory' ? parent.children.get(names.at(-1) ?? '') : undefined
  if (found === undefined || found.kind === 'directory') throw refuse('which is not a file of the root')
  return found
}

/**
 * The directory of an entry, created if it is missing. A link such as `lib -> usr/lib` is followed. No builder writes
 * through an absolute link or one that leads out of the root: such a layer is made to overwrite files of the host.
 */
function parentOf(root: Root, path: readonly string[], entry: TarEntry, onCreated: () => void): Directory {
  const refuse = (why: string): DamagedInput => new DamagedInput(`${quoted(entry.name)} is below ${why}`)
  const trail: Directory[] = []
  const names = path.slice(0, -1)
  let links = 0
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    if (name === '..' && trail.pop() === undefined) throw refuse('a link that leads out of the root')
    if (['', '.', '..'].includes(name)) continue
    const { children } = trail.at(-1) ?? root.top
    if (!children.has(name)) onCreated()
    const next = children.get(name) ?? newDirectory()
    children.set(name, next)
    if (next.kind === 'file') throw refuse(`the file ${quoted(name)}`)
    if (next.kind === 'directory') trail.push(next)
    else if (next.target.startsWith('/')) throw refuse(`an absolute link to ${quoted(next.target)}`)
    else if (++links > linksMax) throw refuse('a loop of links')
    else names.unshift(...next.target.split('/'))
    if (trail.length > depthMax) throw refuse('too many directories')
  }
  return trail.at(-1) ?? root.top
}
