import { DamagedInput, quoted } from '../../../system/damaged.ts'
import type { Directory, Root } from './root.ts'

// A root that was packed by hand carries traces of where and by whom.

type Say = (line: string) => void

/** These belong to root in every distribution. */
const systemPaths = ['usr', 'usr/bin', 'usr/lib', 'usr/bin/sh', 'etc', 'etc/passwd']

/** A user namespace shifts this many ids, to somewhere above them. */
const namespaceIds = 65_536

/** Undoes what packing has done to a root, and reports each change. Throws DamagedInput if it cannot be undone. */
export function undoPacking(root: Root, say: Say): void {
  dropFinderFiles(root, say)
  unwrap(root, say)
  if (((root.file('etc/passwd')?.mode ?? 0) & 0o002) !== 0)
    throw new DamagedInput(
      'every user may write /etc/passwd: the files lost their permissions, as on a Windows drive. Unpack and pack them on a Linux file system',
    )
  for (const id of ['uid', 'gid'] as const) restoreOwner(root, id, say)
}

/** macOS packs the attributes of each file as a second file, which programs would read as configuration. */
function dropFinderFiles(root: Root, say: Say): void {
  let count = 0
  root.prune((path, { kind }) => {
    const isOfFinder = kind === 'file' && /(^|\/)(\._[^/]+|\.DS_Store)$/.test(path)
    if (isOfFinder) count++
    return isOfFinder
  })
  if (count > 0) say(`  leaving out ${count} metadata file(s) of macOS`)
}

/** `tar -cf root.tar rootfs` packs the directory around the root too. */
function unwrap(root: Root, say: Say): void {
  if (root.find('usr') !== undefined) return
  const [found, second] = rootsBelow(root.top, '')
  if (found === undefined) return
  if (second !== undefined)
    throw new DamagedInput(
      `it contains several roots, such as ${quoted(found.path)} and ${quoted(second.path)}`,
    )
  say(`  the root is in the directory ${quoted(found.path)}`)
  root.top.children.clear()
  for (const [name, inode] of found.children) root.top.children.set(name, inode)
}

function rootsBelow(
  { children }: Directory,
  path: string,
): readonly { path: string; children: Directory['children'] }[] {
  if (children.has('usr') && children.has('etc')) return [{ path, children }]
  return [...children].flatMap(([name, inode]) =>
    inode.kind === 'directory' ? rootsBelow(inode, `${path}${name}/`) : [],
  )
}

/** On a machine, the id of the user who packed the root is another account's, which would own the system. */
function restoreOwner(root: Root, id: 'uid' | 'gid', say: Say): void {
  const owners = systemPaths.flatMap((path) => root.find(path)?.[id] ?? [])
  const packer = owners.find((owner) => owner !== 0)
  if (packer === undefined) return
  const span = packer >= namespaceIds ? namespaceIds : 1
  // If only some files were copied in, the homes have their proper owners.
  const keepsHomes = owners.includes(0)
  for (const [path, inode] of root.walk()) {
    const shifted = inode[id] - packer
    // In place, so that hard links stay one object.
    if (shifted >= 0 && shifted < span && !(keepsHomes && path.startsWith('home/')))
      Object.assign(inode, { [id]: shifted })
  }
  say(`warning: system files belong to ${id} ${packer}; in the image, they belong to root`)
}
