import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { installDebianPackages } from '../../system/debian-packages.ts'
import { MusterError } from '../../errors/index.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'
import { isExecutable } from '../../system/files.ts'
import { debianKeyring } from './apt-sources.ts'

/** Programs of the build machine, each with its Debian package: for every image, the default root, and another architecture. */
const packageOf = {
  image: {
    mksquashfs: 'squashfs-tools',
    veritysetup: 'cryptsetup-bin',
    xorriso: 'xorriso',
    'mkfs.vfat': 'dosfstools',
    mcopy: 'mtools',
    mmd: 'mtools',
    xz: 'xz-utils',
  },
  base: { mmdebstrap: 'mmdebstrap', tar: 'tar', [debianKeyring]: 'debian-archive-keyring' },
  raw: { 'mkfs.vfat': 'dosfstools', mcopy: 'mtools', mmd: 'mtools' },
  qcow2: { 'qemu-img': 'qemu-utils' },
  rootless: { newuidmap: 'uidmap' },
  download: { npm: 'npm' },
  x86_64: crossTools('x86_64'),
  aarch64: crossTools('aarch64'),
} as const

/** QEMU, and libraries for Node. Those of the root are not used, because no code of a container image may run here. */
function crossTools(architecture: Architecture): Readonly<Record<string, string>> {
  return {
    [`qemu-${architecture}-static`]: 'qemu-user-static',
    [`/usr/${architecture}-linux-gnu/lib/libstdc++.so.6`]: `libstdc++6-${architectures[architecture].name}-cross`,
  }
}

export type Purpose = keyof typeof packageOf

/** System programs are in these directories, which a user's PATH may lack. */
const systemDirectories = ['/usr/sbin', '/usr/bin', '/sbin', '/bin']

/** Programs that a build needs and this machine lacks, each with its Debian package. */
export function missingTools(
  purposes: Purpose | readonly Purpose[] = 'image',
): readonly { readonly name: string; readonly package: string }[] {
  return [purposes]
    .flat()
    .flatMap((purpose) => Object.entries<string>(packageOf[purpose]))
    .filter(([name]) =>
      name.startsWith('/')
        ? !existsSync(name)
        : !searchPath().some((directory) => isExecutable(join(directory, name))),
    )
    .map(([name, debianPackage]) => ({ name, package: debianPackage }))
}

/**
 * Installs missing programs from Debian's packages, without starting any service. Throws ERR_IMAGE_TOOLS with the names
 * of all missing programs if that fails.
 */
export async function provideTools(
  say: (line: string) => void,
  purpose: Purpose | readonly Purpose[] = 'image',
): Promise<void> {
  process.env['PATH'] = searchPath().join(delimiter)
  const missing = missingTools(purpose)
  if (missing.length === 0) return
  const packages = [...new Set(missing.map((each) => each.package))].toSorted()
  if (process.getuid?.() === 0) say(`installing Debian packages: ${packages.join(', ')}`)
  const refused = await installDebianPackages(packages, say)
  const still = missingTools(purpose)
  if (refused === '' && still.length === 0) return
  throw new MusterError('ERR_IMAGE_TOOLS', {
    names: missing.map(({ name }) => name).join(', '),
    packages: packages.join(' '),
    detail:
      refused === ''
        ? `${still.map(({ name }) => name).join(', ')} still not found after installing`
        : refused,
  })
}

function searchPath(): string[] {
  const inherited = (process.env['PATH'] ?? '').split(delimiter).filter(Boolean)
  return [...new Set([...inherited, ...systemDirectories])]
}
