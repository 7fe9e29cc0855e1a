import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorText } from '../../errors/index.ts'
import { loaderPaths, systemPaths } from '../model/layout.ts'
import { loadersToReplace, loaderVersion } from '../model/loader-upgrade.ts'
import type { LoaderFiles } from '../ports.ts'
import { openLoaderFiles } from '../wiring/installer.ts'
import { architectureOfMachine, readRunningSystem } from './machine-facts.ts'
import { requireMounted } from './mounted.ts'
import { exists } from '../../system/files.ts'
import { card } from '../model/card.ts'

/** The boot loader of the machine below this root. */
export function loaderFilesOf(root: string): LoaderFiles {
  return openLoaderFiles({
    esp: join(root, systemPaths.esp),
    variables: join(root, '/sys/firmware/efi/efivars'),
  })
}

/**
 * Installs the boot loader of the running image if it is newer. Call it only for an image that is marked good. Returns
 * lines for the log, and never throws: the next boot tries again.
 */
export async function upgradeLoader(
  root: string,
  files: LoaderFiles = loaderFilesOf(root),
): Promise<readonly string[]> {
  const notes: string[] = []
  try {
    const program = await readFile(join(root, systemPaths.loader)).catch(() => undefined)
    const wanted = program && loaderVersion(program)
    if (!program || !wanted || (await readRunningSystem(root))?.boot.mode !== 'installed') return []
    await requireMounted(root, systemPaths.esp)
    // A card has only one copy, so a loader that does not work could not be undone.
    if (await exists(join(root, systemPaths.esp, card.bootScript))) return []
    const versionAt = async (path: string): Promise<string | undefined> =>
      loaderVersion((await files.read(path)) ?? new Uint8Array())
    const [fallback, listed] = loaderPaths(architectureOfMachine())
    const installed = { [fallback]: await versionAt(fallback), [listed]: await versionAt(listed) }
    for (const { path, from } of loadersToReplace(wanted, installed, await files.booted())) {
      const content = from === undefined ? program : await files.read(from)
      if (content === undefined) throw new Error(`${from} cannot be read`)
      await files.replace(path, content)
      notes.push(
        from === undefined
          ? `upgraded the boot loader ${path} to systemd-boot ${wanted}`
          : `restored the boot loader ${path} from ${from}`,
      )
    }
    return notes
  } catch (error) {
    return [...notes, `cannot upgrade the boot loader: ${errorText(error)}`]
  }
}
