import { type AgentConfig, everyConfig } from '../../config/index.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { layoutFault } from './foreseen-faults.ts'
import { readInstallOptions } from './install-options.ts'
import { imageFiles } from '../model/layout.ts'
import { readSections } from '../model/pe.ts'
import { commandLineIn, ukiHeadBytes } from '../model/uki.ts'
import { policySection } from '../secure/tpm-policy.ts'
import { argumentsFault } from '../model/grub-options.ts'

interface MediaFiles {
  readonly files: ReadonlyMap<string, { readonly bytes: number }>
  readonly read: (name: string, most: number) => Buffer
}

/** Throws ERR_USAGE or ERR_KERNEL_ARGUMENTS if no machine would install the image of this install media with this configuration. */
export function requireFit(media: MediaFiles, text: string): void {
  const configs = everyConfig({ path: '', text })
  for (const config of configs.length === 0 ? [undefined] : configs) requireFitOf(media, config)
}

function requireFitOf(media: MediaFiles, config: AgentConfig | undefined): void {
  const { options } = readInstallOptions(config?.machine.install)
  const [root, entry] = [media.files.get(imageFiles.root), media.files.get(imageFiles.installed)]
  if (options.source !== undefined || root === undefined || entry === undefined) return
  const fault = layoutFault(options.partitions, { rootBytes: root.bytes, entryBytes: entry.bytes })
  if (fault !== undefined) throw usage(`install.partitions: ${fault}`)
  if (options.kernelArguments)
    requireArguments(options.kernelArguments, media.read(imageFiles.installed, ukiHeadBytes))
  if (options.encrypt === 'none') return
  const sections = readSections(media.read(imageFiles.installed, ukiHeadBytes)) ?? []
  if (!sections.some(({ name }) => name === policySection))
    throw usage('the configuration encrypts disks, but the image was built without --secure-boot')
}

/** Throws ERR_KERNEL_ARGUMENTS unless a boot entry has these arguments. */
export function requireArguments(wanted: readonly string[], entry: Uint8Array): void {
  const detail = argumentsFault(wanted, commandLineIn(entry))
  if (detail !== undefined) throw new MusterError('ERR_KERNEL_ARGUMENTS', { detail })
}
