import { join } from 'node:path'
import { errorText } from '../../errors/index.ts'
import { espPaths, systemPaths } from '../model/layout.ts'
import { loaderChoices, menuSeconds } from '../model/loader-settings.ts'
import type { InstallerComponents, LoaderMemory } from '../ports.ts'
import { recordsOfMachine } from './machine-facts.ts'
import { readMount } from './mounted.ts'

/** What the boot loader of this machine remembers. */
export function loaderOfMachine(installer: InstallerComponents, root: string): LoaderMemory {
  return installer.openLoader({
    variables: join(root, '/sys/firmware/efi/efivars'),
    file: join(root, systemPaths.esp, espPaths.loaderConfig),
  })
}

/**
 * Clears the operator's boot loader overrides, so that the loader boots what muster put first: the image of an
 * upgrade, the previous one after a bad boot, the recovery when nothing else is left. Returns one sentence for each.
 * `once`: also clear one-shot overrides. Never throws: without UEFI variables there is nothing to clear.
 */
export async function clearLoaderOverrides(
  installer: InstallerComponents,
  root: string,
  { once }: { readonly once: boolean },
): Promise<readonly string[]> {
  const loader = loaderOfMachine(installer, root)
  try {
    const settings = await loader.read()
    const isMounted = (await readMount(root, systemPaths.esp)).fault === ''
    const files = isMounted ? await recordsOfMachine(installer, root).entries.list() : []
    const names = files.map(({ name }) => name)
    const notes: string[] = []
    for (const { setting, effect } of loaderChoices(names, settings, once)) {
      await loader.forget(setting)
      notes.push(`the boot loader ${effect} (${setting}): override cleared`)
    }
    return notes
  } catch (error) {
    return [`cannot clear the boot loader overrides: ${errorText(error)}`]
  }
}

/** Says that a key opened the loader's menu before this start: without a person, the machine would still wait there. */
export async function reportMenuWait(
  installer: InstallerComponents,
  root: string,
): Promise<readonly string[]> {
  const settings = await loaderOfMachine(installer, root).read()
  const seconds = menuSeconds(settings)
  // With a time-out, the menu opens by itself.
  const isWanted = loaderChoices([], settings, false).length > 0
  if (seconds === undefined || isWanted) return []
  return [
    `the boot loader waited in its menu for ${seconds} s: ` +
      'a key was pressed, or input arrived on the serial console',
  ]
}
