import type { SharedPart } from '../../netboot/entry-recipes.ts'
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
  const copied = [...added.map((path) => `${modules}/${path}`), ...firmware].toSorted().flatMap((path) => {
    const content = root.read(`usr/${path}`)
    return content === undefined ? [] : [[path, content] as const]
  })
  const lists = [...moduleLists(text, present, added)].map(
    ([name, list]) => [`${modules}/${name}`, Buffer.from(list)] as const,
  )
  const scripts = ['netboot.sh', 'lease.sh'].map((name) => [`etc/muster/${name}`, script(name)] as const)
  return {
    archive: cpioArchive(cpioFiles(new Map([...copied, ...lists, ...scripts]), 0o755)),
    shared: copied.map(([path, content]) => [{ path: `usr/${path}` }, content]),
  }
}
