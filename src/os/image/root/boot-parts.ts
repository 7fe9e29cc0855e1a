import { parseRelease } from '../../model/os-release.ts'
import type { Root } from './root.ts'
import { type Architecture, architectures } from '../../../system/architectures.ts'

// Where a root has what the boot entries are made of.

/** systemd's UEFI stub and boot loader. */
export function efiFiles(architecture: Architecture): { readonly stub: string; readonly loader: string } {
  const { efi } = architectures[architecture]
  return {
    stub: `usr/lib/systemd/boot/efi/linux${efi}.efi.stub`,
    loader: `usr/lib/systemd/boot/efi/systemd-boot${efi}.efi`,
  }
}

export interface Kernel {
  readonly release: string
  /** Path of the kernel itself. */
  readonly image: string
  /** Directory of its modules. */
  readonly modules: string
}

/** All kernels of a root. An image needs exactly one. */
export function kernelsOf(root: Root): readonly Kernel[] {
  return root.list('usr/lib/modules').flatMap((release) => {
    const modules = `usr/lib/modules/${release}`
    // openSUSE calls its arm64 kernel Image.
    const image = ['vmlinuz', 'Image']
      .flatMap((name) => [`${modules}/${name}`, `boot/${name}-${release}`])
      .find((path) => root.file(path) !== undefined)
    return image === undefined ? [] : [{ release, image, modules }]
  })
}

/** Path of an executable file with this name. */
export function findProgram(root: Root, name: string): string | undefined {
  return ['usr/bin', 'usr/sbin']
    .map((directory) => `${directory}/${name}`)
    .find((path) => ((root.file(path)?.mode ?? 0) & 0o111) !== 0)
}

/** What a root says of itself in its os-release. */
export interface Distribution {
  readonly id: string
  readonly version: string
  /** Its id, then those of the distributions that it is derived from. */
  readonly ids: readonly string[]
}

export function distributionOf(root: Root): Distribution {
  const release = parseRelease(
    (root.read('etc/os-release') ?? root.read('usr/lib/os-release'))?.toString() ?? '',
  )
  const ids = `${release.get('ID') ?? 'linux'} ${release.get('ID_LIKE') ?? ''}`
    .split(' ')
    .filter((id) => /^[\w.-]+$/.test(id))
  return { id: ids[0] ?? 'linux', version: release.get('VERSION_ID') ?? '', ids }
}
