import { accessSync, constants, lstatSync, readdirSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { type Directory, type Inode, Root } from './root.ts'

/** What is mounted there in a running system or a chroot is no part of a root. */
const mountPoints: ReadonlySet<string> = new Set(['dev', 'proc', 'sys', 'run', 'tmp'])

/**
 * Reads a directory as a root, without following a link. If an ordinary user owns it, that user's files become root's.
 * Node cannot read extended attributes, so they are lost. Throws the errors of the file system.
 */
export function readDirectory(top: string): Root {
  const root = new Root()
  const owner = lstatSync(join(top, '/'))
  const files = new Map<string, Inode>()
  const inodeOf = (path: string): Inode | undefined => {
    const stat = lstatSync(path, { bigint: true })
    const [uid, gid] = [Number(stat.uid), Number(stat.gid)]
    const ids = { uid: uid === owner.uid ? 0 : uid, gid: gid === owner.gid ? 0 : gid }
    const attributes = { mode: Number(stat.mode) & 0o7777, ...ids }
    if (stat.isSymbolicLink()) return { ...attributes, kind: 'symlink', target: readlinkSync(path) }
    if (stat.isDirectory()) return { ...attributes, kind: 'directory', children: new Map() }
    if (!stat.isFile()) return undefined
    accessSync(path, constants.R_OK)
    const key = `${stat.dev}:${stat.ino}`
    const content = { file: path, offset: 0, size: Number(stat.size) }
    if (!files.has(key)) files.set(key, { ...attributes, kind: 'file', content })
    return files.get(key)
  }
  const fill = (directory: Directory, path: string): void => {
    for (const name of readdirSync(path)) {
      const inode = inodeOf(join(path, name))
      if (inode === undefined) continue
      directory.children.set(name, inode)
      if (inode.kind === 'directory' && !(path === top && mountPoints.has(name)))
        fill(inode, join(path, name))
    }
  }
  fill(root.top, top)
  return root
}
