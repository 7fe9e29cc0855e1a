import { MusterError } from '../../../errors/index.ts'
import type { NewEntry } from '../../../system/tar.ts'
import { type Content, readContent, wholeFile } from './content.ts'

// A root file system as a tree in memory. Its names and links are only data: no path in it is ever opened on the build
// machine, so nothing in an input can reach outside the build.

interface Attributes {
  /** Permission bits. */
  readonly mode: number
  readonly uid: number
  readonly gid: number
  readonly xattrs?: ReadonlyMap<string, Buffer>
}

export type Directory = Attributes & { readonly kind: 'directory'; readonly children: Map<string, Inode> }
export type RegularFile = Attributes & { readonly kind: 'file'; readonly content: Content }

/** Hard links are the same object under several names. */
export type Inode =
  | Directory
  | RegularFile
  | (Attributes & { readonly kind: 'symlink'; readonly target: string })

/** As in Linux. */
export const linksMax = 40

export function newDirectory(mode = 0o755): Directory {
  return { kind: 'directory', mode, uid: 0, gid: 0, children: new Map() }
}

/** Paths have no leading slash. Links are followed inside the root, as after `chroot`. */
export class Root {
  readonly top: Directory = newDirectory()

  /** What a path leads to; undefined if it does not exist. */
  find(path: string): Inode | undefined {
    return this.#follow(path, false)
  }

  /** The regular file that a path leads to. */
  file(path: string): RegularFile | undefined {
    const found = this.find(path)
    return found?.kind === 'file' ? found : undefined
  }

  read(path: string): Buffer | undefined {
    const found = this.file(path)
    return found && readContent(found.content)
  }

  /** Sorted names in a directory; none if it does not exist. */
  list(path: string): readonly string[] {
    const found = this.find(path)
    return found?.kind === 'directory' ? [...found.children.keys()].toSorted() : []
  }

  /** Everything below a directory with its path, sorted, and parents first. Follows no links below it. */
  *walk(path = ''): Generator<readonly [path: string, inode: Inode]> {
    const found = this.find(path)
    if (found?.kind === 'directory') yield* walk(found, path)
  }

  /** Adds a file, link or directory, and its parents. An existing directory, or a link to one, stays as it is. */
  add({ path, kind, mode, content, from, target = '', uid = 0, gid = 0 }: NewEntry): void {
    if (kind === 'directory' && this.find(path)?.kind === 'directory') return
    const slash = path.lastIndexOf('/')
    const parent = this.#follow(path.slice(0, slash + 1), true)
    if (parent?.kind !== 'directory')
      throw new MusterError('ERR_IMAGE_CONTENT', { detail: `/${path} is below a loop of symbolic links` })
    const bytes = from === undefined ? (content ?? Buffer.alloc(0)) : wholeFile(from)
    const rest = { file: { content: bytes }, symlink: { target }, directory: { children: new Map() } }[kind]
    parent.children.set(path.slice(slash + 1), { kind, mode, uid, gid, ...rest } as Inode)
  }

  /** Removes everything that `isUnwanted` selects, with all that is below it. */
  prune(isUnwanted: (path: string, inode: Inode) => boolean, directory = this.top, prefix = ''): void {
    for (const [name, inode] of directory.children) {
      if (isUnwanted(prefix + name, inode)) directory.children.delete(name)
      else if (inode.kind === 'directory') this.prune(isUnwanted, inode, `${prefix}${name}/`)
    }
  }

  /** With `create`, directories take the place of whatever is missing or a file. */
  #follow(path: string, create: boolean): Inode | undefined {
    const trail: Inode[] = []
    const names = path.split('/')
    let links = 0
    for (let name = names.shift(); name !== undefined; name = names.shift()) {
      const here = trail.at(-1) ?? this.top
      if (here.kind !== 'directory') return undefined
      if (name === '..') trail.pop()
      if (['', '.', '..'].includes(name)) continue
      if (create && (here.children.get(name)?.kind ?? 'file') === 'file')
        here.children.set(name, newDirectory())
      const next = here.children.get(name)
      if (next === undefined) return undefined
      if (next.kind === 'symlink') {
        if (++links > linksMax) return undefined
        if (next.target.startsWith('/')) trail.length = 0
        names.unshift(...next.target.split('/'))
      } else trail.push(next)
    }
    return trail.at(-1) ?? this.top
  }
}

function* walk(directory: Directory, path: string): Generator<readonly [string, Inode]> {
  for (const [name, inode] of [...directory.children].toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    const full = path === '' ? name : `${path}/${name}`
    yield [full, inode]
    if (inode.kind === 'directory') yield* walk(inode, full)
  }
}
