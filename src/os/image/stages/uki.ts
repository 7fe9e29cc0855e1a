import {
  k3sMark,
  k3sVersionName,
  processorLevelName,
  levelName,
  kernelParameters,
} from '../../model/layout.ts'
import { xfsMark } from '../../model/xfs.ts'
import { levelMax } from '../../../core/model/level.ts'
import { MusterError } from '../../../errors/index.ts'
import { recipesSection } from '../../netboot/entry-recipes.ts'
import { withSections } from '../pe.ts'
import type { Verity } from './verity.ts'
import { type Architecture, architectures } from '../../../system/architectures.ts'

/** What a boot entry is for. */
export type BootMode = 'installed' | 'live' | 'recovery'

/** Parts of a unified kernel image. */
export interface UkiParts {
  readonly stub: Buffer
  readonly osRelease: string
  readonly commandLine: string
  readonly kernel: Buffer
  readonly initrd: Buffer
  /** How a machine rebuilds the image's other entries from this one. */
  readonly recipes?: Buffer
}

/** `panic` reboots the machine, so that the failed boot counts as a try. */
const commonParameters: readonly string[] = [
  'panic=5',
  'loglevel=6',
  // Self-tests of the kernel's cryptography take half of its start in emulation. Linux has them off by default.
  'cryptomgr.notests',
  // Otherwise each panic is stored in the firmware's variables, until they have no room for a boot entry.
  'efi_pstore.pstore_disable=1',
  'systemd.crash_reboot=yes',
  'systemd.gpt_auto=no',
  // Network cards keep the names that they had in the first release, whatever systemd the root has.
  'net.naming_scheme=v252',
]

/** The kernel command line of a boot entry. It names the root by its hash. */
export function commandLineOf(
  mode: BootMode,
  verity: Verity,
  more: readonly string[] = [],
  architecture: Architecture = 'x86_64',
): string {
  return [
    `${kernelParameters.mode}=${mode}`,
    `${kernelParameters.root}=${verity.imageId}`,
    `${kernelParameters.blocks}=${verity.blocks}`,
    `${kernelParameters.salt}=${verity.salt}`,
    ...architectures[architecture].consoles,
    ...commonParameters,
    ...more,
  ].join(' ')
}

/**
 * What the kernel reads of its command line: COMMAND_LINE_SIZE without the zero at its end. Of a longer one, the
 * word that crosses this limit is lost whole, and all words behind it.
 */
const commandLineBytesMax = 2_047

/** Stands for every image: no other has longer words on its command line. */
const anyImage: Verity = { imageId: '0'.repeat(64), blocks: 999_999_999, salt: '0'.repeat(64) }

/** Refuses words that the kernel would not read, and returns how many bytes are left. Throws ERR_IMAGE_COMMAND_LINE. */
export function checkCommandLine(more: readonly string[]): number {
  const most = commandLineBytesMax - Buffer.byteLength(`${commandLineOf('installed', anyImage)} `)
  const bytes = Buffer.byteLength(more.join(' '))
  if (bytes <= most) return most - bytes
  const longest = more.toSorted((a, b) => Buffer.byteLength(b) - Buffer.byteLength(a))[0] ?? ''
  const name = longest.replace(/=.*/s, '=')
  const detail = `\`${name.slice(0, 40)}\` alone has ${Buffer.byteLength(longest)}`
  throw new MusterError('ERR_IMAGE_COMMAND_LINE', { bytes, most, detail })
}

/**
 * The os-release of an entry. systemd-boot sorts entries by ascending IMAGE_ID, then by descending IMAGE_VERSION. The
 * recovery has its own id, which comes last. `k3sVersion` is that of a real k3s in the image: it can be read
 * from the image before anything is written.
 */
export function entryRelease(
  mode: BootMode,
  version: string,
  k3sVersion?: string,
  hasXfs = false,
  processorLevel = 1,
): string {
  const title = { installed: 'Muster', live: 'Muster installer', recovery: 'Muster recovery' }[mode]
  const id = mode === 'installed' ? 'muster' : `muster-${mode}`
  return `ID=muster
IMAGE_ID=${id}
IMAGE_VERSION=${version}
VERSION_ID=${version}
PRETTY_NAME="${title} ${version}"
${levelName}=${levelMax}
${processorLevel > 1 ? `${processorLevelName}=${processorLevel}\n` : ''}${hasXfs ? `${xfsMark}\n` : ''}${k3sVersion === undefined ? '' : `${k3sMark}\n${k3sVersionName}=${k3sVersion}\n`}`
}

/** A unified kernel image. Machines read its first mebibyte only, so the texts come first. Throws ERR_IMAGE_CONTENT. */
export function makeUki(
  { stub, osRelease, commandLine, kernel, initrd, recipes }: UkiParts,
  more: readonly (readonly [name: string, content: Buffer])[] = [],
): Buffer {
  const bytes = withSections(stub, [
    ['.osrel', Buffer.from(osRelease)],
    ['.cmdline', Buffer.from(commandLine)],
    ['.linux', kernel],
    ['.initrd', initrd],
    ...(recipes === undefined ? [] : [[recipesSection, recipes] as const]),
    ...more,
  ])
  if (bytes !== undefined) return bytes
  throw new MusterError('ERR_IMAGE_CONTENT', {
    detail: "the root's UEFI stub is damaged, or has no room for more sections",
  })
}
