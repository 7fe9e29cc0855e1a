import { isInRegistry } from '../model/source-name.ts'
import type { ImageSource } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import { openInRegistry, type RegistryUser } from './registries.ts'

/** Opens `dir:`, `file:` or `oci:` for a command that only reads an image. Throws ERR_IMAGE_SOURCE, ERR_REGISTRY_*. */
export function openSource(reference: string, user: RegistryUser): Promise<ImageSource> {
  return isInRegistry(reference)
    ? openInRegistry(reference, { ...user, takesAnyArchitecture: true })
    : createInstaller().openSource(reference)
}
