import { constants, zstdCompressSync } from 'node:zlib'
import { persistentPaths } from '../../model/layout.ts'
import { applets, busyboxOf, filesOfProgram } from '../distributions/debian-tools.ts'
import type { Kernel } from '../root/boot-parts.ts'
import type { Root } from '../root/root.ts'
import { readModules } from '../root/module-files.ts'
import { type CpioEntry, cpioArchive, cpioFiles } from './cpio.ts'
import { alwaysLoaded, initrdModules, moduleLists, watchdogOptions } from './modules.ts'
import { embeddedTexts } from '../../../system/embedded-text.ts'

/** Reads a script from `src/os/image/initrd`. */
export function script(name: string): Buffer {
  const scripts = embeddedTexts(new URL('../initrd', import.meta.url))
  return Buffer.from(scripts[name]!)
}

/** Time until systemd must have taken over the watchdog. systemd then uses the same (`RuntimeWatchdogSec`). */
const watchdogSeconds = 180

/**
 * The initrd of a root that keeps the contract: microcode, then busybox, dmsetup, kernel modules and the scripts. The
 * same root and scripts give the same bytes. Uses the directory `work`. Throws ERR_IMAGE_COMMAND,
 * ERR_IMAGE_CONTENT.
 */
export async function makeInitrd(
  root: Root,
  kernel: Kernel,
  work: string,
  alsoPersistent: readonly string[] = [],
): Promise<Buffer> {
  const files = new Map([...programsOf(root), ...firmwareOf(root), ...(await modulesOf(root, kernel, work))])
  const archive = cpioArchive(cpioFiles(files, 0o755), ownEntries([...persistentPaths, ...alsoPersistent]))
  return Buffer.concat([
    microcodeOf(root),
    zstdCompressSync(archive, { params: { [constants.ZSTD_c_compressionLevel]: 9 } }),
  ])
}

/** The kernel looks for microcode before it can decompress anything, in an archive at the start of the initrd. */
function microcodeOf(root: Root): Buffer {
  const vendors = { GenuineIntel: 'intel-ucode', AuthenticAMD: 'amd-ucode' }
  const files = Object.entries(vendors).flatMap(([vendor, folder]): [string, Buffer][] => {
    const directory = `usr/lib/firmware/${folder}`
    const names = root
      .list(directory)
      .filter((name) => /^([\da-f]{2}(-[\da-f]{2}){2}(\.initramfs)?|microcode_amd\w*\.bin)$/.test(name))
    const content = Buffer.concat(names.flatMap((name) => root.read(`${directory}/${name}`) ?? []))
    return content.length === 0 ? [] : [[`kernel/x86/microcode/${vendor}.bin`, content]]
  })
  return files.length === 0 ? Buffer.alloc(0) : cpioArchive(cpioFiles(new Map(files), 0o644))
}

function programsOf(root: Root): ReadonlyMap<string, Buffer> {
  const read = (path = ''): Buffer => root.read(path) ?? Buffer.alloc(0)
  const [dmsetup, ...needed] = filesOfProgram(root, 'dmsetup')
  return new Map([
    ['bin/busybox', busyboxOf(root) ?? Buffer.alloc(0)],
    ['sbin/dmsetup', read(dmsetup)],
    ...needed.map((path) => [path, read(path)] as const),
  ])
}

/** Modules are decompressed: not every busybox reads every format, and the initrd is compressed as a whole. */
async function modulesOf(root: Root, kernel: Kernel, work: string): Promise<ReadonlyMap<string, Buffer>> {
  const text = (name: string): string => root.read(`${kernel.modules}/${name}`)?.toString() ?? ''
  const files = new Map<string, Buffer>()
  const place = (path: string): string =>
    `lib/modules/${kernel.release}/${path.replace(/\.(xz|zst|gz)$/, '')}`
  const paths = initrdModules(text('modules.dep')).filter(
    (path) => root.file(`${kernel.modules}/${path}`) !== undefined,
  )
  for (const [path, bytes] of await readModules(root, kernel, paths, work)) files.set(place(path), bytes)
  for (const [name, list] of moduleLists(text, paths)) files.set(place(name), Buffer.from(list))
  return files
}

/** Some USB controllers request firmware, and only when their driver is loaded. */
function firmwareOf(root: Root): readonly (readonly [string, Buffer])[] {
  return [...root.walk('usr/lib/firmware')]
    .filter(([path]) => /\/(renesas_usb_fw\.mem|tegra\d+\/xusb\.bin)(\.xz|\.zst)?$/.test(path))
    .map(([path]) => [path.replace('usr/', ''), root.read(path) ?? Buffer.alloc(0)])
}

/** What is not from the root. */
function ownEntries(persistent: readonly string[]): readonly CpioEntry[] {
  const directory = (path: string, mode = 0o755): CpioEntry => ({
    path,
    mode: 0o040000 | mode,
    content: Buffer.alloc(0),
  })
  const file = (path: string, mode: number, content: Buffer | string): CpioEntry => ({
    path,
    mode: 0o100000 | mode,
    content: Buffer.from(content),
  })
  const link = (path: string, target: string): CpioEntry => ({
    path,
    mode: 0o120777,
    content: Buffer.from(target),
  })
  return [
    ...['dev', 'proc', 'sys', 'run', 'etc', 'etc/modprobe.d', 'etc/muster', 'sysroot', 'tmp'].map((path) =>
      directory(path),
    ),
    // The kernel opens it for the first program before devtmpfs is mounted.
    { path: 'dev/console', mode: 0o020600, content: Buffer.alloc(0), device: [5, 1] },
    ...applets.map((name) => link(`bin/${name}`, 'busybox')),
    // The kernel calls it by this name when it needs a module.
    link('sbin/modprobe', '../bin/busybox'),
    file('etc/modprobe.d/watchdog.conf', 0o644, watchdogOptions(watchdogSeconds)),
    file('etc/muster/modules', 0o644, `${alwaysLoaded.join('\n')}\n`),
    file('etc/muster/persistent', 0o644, `${persistent.join('\n')}\n`),
    file('etc/muster/card.sh', 0o644, script('card.sh')),
    file('etc/muster/count.sh', 0o755, script('count.sh')),
    file('etc/muster/distrust.sh', 0o755, script('distrust.sh')),
    file('etc/muster/erase.sh', 0o755, script('erase.sh')),
    file('etc/muster/unlock.sh', 0o644, script('unlock.sh')),
    file('init', 0o755, script('init.sh')),
  ]
}
