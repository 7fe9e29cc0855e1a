import { isInRegistry } from '../model/source-name.ts'
import type { InstallerComponents } from '../ports.ts'
import type { RegistryUser } from './registries.ts'

/** Lets an installer open `oci:` too. The client for registries is loaded only if it is needed. */
export function withRegistries(installer: InstallerComponents, user: RegistryUser): InstallerComponents {
  return {
    ...installer,
    async openSource(reference) {
      if (!isInRegistry(reference)) return installer.openSource(reference)
      const { openInRegistry } = await import('./registries.ts')
      return openInRegistry(reference, user)
    },
  }
}
