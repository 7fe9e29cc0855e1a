import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { k3sMark, k3sVersionName, kernelParameters } from '../../model/layout.ts'
import { MusterError } from '../../../errors/index.ts'
import { readPe, withoutPeTime } from '../pe.ts'
import { runProgram } from '../run.ts'
import type { Verity } from './verity.ts'

/** What a boot entry is for. */
export type BootMode = 'installed' | 'live' | 'recovery'

/** Parts of a unified kernel image: `osRelease` and `commandLine` are texts, the others paths of files. */
export interface UkiParts {
  readonly stub: string
  readonly osRelease: string
  readonly commandLine: string
  readonly kernel: string
  readonly initrd: string
}

/** Kernel and system write to both consoles. `panic` reboots the machine, so that the failed boot counts as a try. */
const commonParameters: readonly string[] = [
  'console=tty0',
  'console=ttyS0,115200n8',
  'panic=5',
  'loglevel=6',
  // Self-tests of the kernel's cryptography take half of its start in emulation. Linux has them off by default.
  'cryptomgr.notests',
  // Otherwise each panic is stored in the firmware's variables, until they have no room for a boot entry.
  'efi_pstore.pstore_disable=1',
  'systemd.crash_reboot=yes',
  'systemd.gpt_auto=no',
]

/**
 * Whether a word of the command line is muster's own: a second one could name another system to start. A configuration
 * may be given there.
 */
export function isOwnParameter(word: string): boolean {
  if (word.startsWith(`${kernelParameters.config}=`)) return false
  return /^(muster\.|(root|init|rdinit|initrd)=)/.test(word)
}

/** The kernel command line of a boot entry. It names the root by its hash. */
export function commandLineOf(mode: BootMode, verity: Verity, more: readonly string[] = []): string {
  return [
    `${kernelParameters.mode}=${mode}`,
    `${kernelParameters.root}=${verity.imageId}`,
    `${kernelParameters.blocks}=${verity.blocks}`,
    `${kernelParameters.salt}=${verity.salt}`,
    ...commonParameters,
    ...more,
  ].join(' ')
}

/**
 * What the kernel reads of its command line: COMMAND_LINE_SIZE of x86 without the zero at its end. Of a longer one, the
 * word that crosses this limit is lost whole, and all words behind it.
 */
const commandLineBytesMax = 2_047

/** Stands for every image: no other has longer words on its command line. */
const anyImage: Verity = { imageId: '0'.repeat(64), blocks: 999_999_999, salt: '0'.repeat(64) }

/** Refuses words that the kernel would not read. Throws ERR_IMAGE_COMMAND_LINE. */
export function checkCommandLine(more: readonly string[]): void {
  const most = commandLineBytesMax - Buffer.byteLength(`${commandLineOf('installed', anyImage)} `)
  const bytes = Buffer.byteLength(more.join(' '))
  if (bytes <= most) return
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
export function entryRelease(mode: BootMode, version: string, k3sVersion?: string): string {
  const title = { installed: 'Muster', live: 'Muster installer', recovery: 'Muster recovery' }[mode]
  const id = mode === 'installed' ? 'muster' : `muster-${mode}`
  return `ID=muster
IMAGE_ID=${id}
IMAGE_VERSION=${version}
VERSION_ID=${version}
PRETTY_NAME="${title} ${version}"
${k3sVersion === undefined ? '' : `${k3sMark}\n${k3sVersionName}=${k3sVersion}\n`}`
}

/**
 * Writes a unified kernel image. Its sections follow those of the stub, without overlapping. Throws ERR_IMAGE_COMMAND,
 * and ERR_IMAGE_CONTENT if the stub is no EFI program.
 */
export async function makeUki(parts: UkiParts, output: string): Promise<void> {
  const layout = readPe(readFileSync(parts.stub))
  if (layout === undefined)
    throw new MusterError('ERR_IMAGE_CONTENT', { detail: `${parts.stub} is not an EFI executable` })
  const work = mkdtempSync(join(tmpdir(), 'muster-uki-'))
  try {
    const text = (name: string, content: string): string => {
      const path = join(work, name)
      writeFileSync(path, content)
      return path
    }
    const files: readonly (readonly [name: string, path: string])[] = [
      ['.osrel', text('osrel', parts.osRelease)],
      ['.cmdline', text('cmdline', parts.commandLine)],
      ['.linux', parts.kernel],
      ['.initrd', parts.initrd],
    ]
    const align = (address: number): number =>
      Math.ceil(address / layout.sectionAlignment) * layout.sectionAlignment
    let address = align(
      Math.max(...layout.sections.map(({ virtualAddress, virtualSize }) => virtualAddress + virtualSize)),
    )
    const flags = files.flatMap(([name, path]) => {
      const at = layout.imageBase + address
      address = align(address + statSync(path).size)
      return [`--add-section=${name}=${path}`, `--change-section-vma=${name}=0x${at.toString(16)}`]
    })
    const whole = join(work, 'uki.efi')
    await runProgram(['objcopy', ...flags, parts.stub, whole])
    const bytes = withoutPeTime(readFileSync(whole))
    if (bytes === undefined)
      throw new MusterError('ERR_IMAGE_CONTENT', { detail: 'objcopy did not write an EFI executable' })
    writeFileSync(output, bytes)
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}
