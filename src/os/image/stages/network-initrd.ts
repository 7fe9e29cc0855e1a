import type { SharedPart } from '../../netboot/entry-recipes.ts'
import { filesOfProgram, hasZstdModules } from '../distributions/debian-tools.ts'
import type { Root } from '../root/root.ts'
import { cpioArchive, cpioFiles } from './cpio.ts'
import { initrdModules, moduleLists, networkModules } from './modules.ts'
import { script } from './initrd.ts'

/** Folders with the firmware without which common network cards have no link. */
const firmwareFolders = ['bnx2', 'bnx2x', 'intel/ice/ddp', 'rtl_nic', 'tigon']

/**
 * What the initrd of a network boot has in addition: drivers of network cards, their firmware, and the script that
 * downloads the image. Files of the root stay as they are, compressed or not, so that a machine can rebuild the archive.
 */
export function networkInitrd(
  root: Root,
  release: string,
): { readonly archive: Buffer; readonly shared: readonly SharedPart[] } {
  const modules = `lib/modules/${release}`
  const text = (name: string): string => root.read(`usr/${modules}/${name}`)?.toString() ?? ''
  const present = initrdModules(text('modules.dep'))
  const added = networkModules(text('modules.dep')).filter((path) => !present.includes(path))
  const firmware = firmwareFolders.flatMap((folder) =>
    root.list(`usr/lib/firmware/${folder}`).map((name) => `lib/firmware/${folder}/${name}`),
  )
  // netboot.sh decompresses such modules.
  const [zstd, ...needed] = hasZstdModules(root) ? filesOfProgram(root, 'zstd') : []
  const origins: (readonly [inInitrd: string, inRoot: string])[] = [
    ...[...added.map((path) => `${modules}/${path}`), ...firmware].map(
      (path) => [path, `usr/${path}`] as const,
    ),
    ...(zstd === undefined ? [] : [['bin/zstd', zstd] as const]),
    ...needed.map((path) => [path, path] as const),
  ]
  const copied = origins
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([path, origin]) => {
      const content = root.read(origin)
      return content === undefined ? [] : [{ path, origin, content }]
    })
  const [plain, unchanged] = zstd === undefined ? [present, added] : [[...present, ...added], []]
  const lists = [...moduleLists(text, plain, unchanged)].map(
    ([name, list]) => [`${modules}/${name}`, Buffer.from(list)] as const,
  )
  const scripts = ['netboot.sh', 'lease.sh'].map((name) => [`etc/muster/${name}`, script(name)] as const)
  return {
    archive: cpioArchive(
      cpioFiles(
        new Map([...copied.map(({ path, content }) => [path, content] as const), ...lists, ...scripts]),
        0o755,
      ),
    ),
    shared: copied.map(({ origin, content }) => [{ path: origin }, content]),
  }
}
