import type { InstallerComponents } from '../ports.ts'
import { type ConfigReading, type ConfigSource, readConfig } from '../../config/index.ts'
import { imageFiles, mediaConfigBytes } from '../model/layout.ts'
import { manifestBytesMax, parseManifest } from '../model/manifest.ts'
import { MusterError } from '../../errors/index.ts'
import { readInstallOptions } from './install-options.ts'
import { architectureOfMachine } from './machine-facts.ts'

/** The checks of `muster config validate`, which belong to a higher layer. */
export type Validate = (sources: readonly ConfigSource[]) => ConfigReading

/**
 * Checks that attached install media would install this machine unattended. It needs an image for this architecture and
 * a configuration with `install.auto: true`. Throws ERR_RESET_NO_MEDIUM with what is wrong with each disc.
 */
export async function requireMedia(
  installer: Pick<InstallerComponents, 'readDisks' | 'readMedium'>,
  validate: Validate = (sources) => readConfig(sources, 'machine', [], 'new'),
): Promise<void> {
  const faults: string[] = []
  for (const { path, signatures } of await installer.readDisks()) {
    if (!signatures.includes('iso9660')) continue
    const fault = faultOf((name, bytesMax) => installer.readMedium(path, name, bytesMax), validate)
    if (fault === undefined) return
    faults.push(`${path} ${fault}`)
  }
  throw new MusterError('ERR_RESET_NO_MEDIUM', {
    detail: faults.length === 0 ? 'none is attached' : faults.join('; '),
  })
}

/** Why install media would not install this machine; undefined if it would. The installer checks the signature. */
function faultOf(
  read: (name: string, bytesMax: number) => Uint8Array | undefined,
  validate: Validate,
): string | undefined {
  const manifestBytes = read(imageFiles.manifest, manifestBytesMax)
  if (manifestBytes === undefined) return 'has no muster image'
  const parsed = parseManifest(manifestBytes)
  if (!parsed.ok) return `has an image whose manifest cannot be read: ${parsed.detail}`
  const { architecture } = parsed.manifest
  if (architecture !== architectureOfMachine()) return `has an image for ${architecture}`
  // Padded with line feeds to its fixed size.
  const text = new TextDecoder().decode(read(imageFiles.config, mediaConfigBytes)).trimEnd()
  if (text === '') return 'has no configuration'
  const { config, diagnostics } = validate([{ path: imageFiles.config, text: `${text}\n` }])
  if (config === undefined) {
    const errors = diagnostics.filter(({ severity }) => severity === 'error')
    return `has a configuration with errors: ${errors.map(({ path, message }) => `${path} ${message}`).join(', ')}`
  }
  const { options, faults } = readInstallOptions(config.machine.install)
  if (faults.length > 0) {
    const named = faults.map(({ path, message }) => `${path} ${message}`).join(', ')
    return `has a configuration that the installer does not support: ${named}`
  }
  return options.auto ? undefined : 'has a configuration without `install.auto: true`'
}
