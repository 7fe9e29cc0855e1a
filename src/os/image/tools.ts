import { accessSync, constants, existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { installDebianPackages } from '../../system/debian-packages.ts'
import { MusterError } from '../../errors/index.ts'

/** Programs that a build needs, each with its Debian package. */
const packageOf = {
  mmdebstrap: 'mmdebstrap',
  mksquashfs: 'squashfs-tools',
  veritysetup: 'cryptsetup-bin',
  xorriso: 'xorriso',
  'mkfs.vfat': 'dosfstools',
  mcopy: 'mtools',
  mmd: 'mtools',
  depmod: 'kmod',
  zstd: 'zstd',
  objcopy: 'binutils',
  objdump: 'binutils',
  strip: 'binutils',
  tar: 'tar',
} as const

/** Paths of systemd's boot loader and UEFI stub, as their package installs them. */
export const efiFiles = {
  stub: '/usr/lib/systemd/boot/efi/linuxx64.efi.stub',
  loader: '/usr/lib/systemd/boot/efi/systemd-bootx64.efi',
} as const
const efiPackage = 'systemd-boot-efi'

/** System programs are in these directories, which a user's PATH may lack. */
const systemDirectories = ['/usr/sbin', '/usr/bin', '/sbin', '/bin']

/** Programs and files that a build needs and this machine lacks, each with its Debian package. */
export function missingTools(
  directories: readonly string[] = searchPath(),
): readonly { readonly name: string; readonly package: string }[] {
  const programs = Object.entries(packageOf)
    .filter(([name]) => !directories.some((directory) => isExecutable(join(directory, name))))
    .map(([name, debianPackage]) => ({ name, package: debianPackage }))
  const files = Object.values(efiFiles)
    .filter((path) => !existsSync(path))
    .map((path) => ({ name: path, package: efiPackage }))
  return [...programs, ...files]
}

/**
 * Installs missing programs from Debian's packages, without starting any service. Throws ERR_IMAGE_TOOLS with the names
 * of all missing programs if that fails.
 */
export async function provideTools(say: (line: string) => void): Promise<void> {
  process.env['PATH'] = searchPath().join(delimiter)
  const missing = missingTools()
  if (missing.length === 0) return
  const packages = [...new Set(missing.map((each) => each.package))].toSorted()
  say(`installing Debian packages: ${packages.join(', ')}`)
  const refused = await installDebianPackages(packages, say)
  const still = missingTools()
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

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}
