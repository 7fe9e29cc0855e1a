import { constants, existsSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import { forgetCluster } from '../../client/folder/cluster.ts'
import { layout, SiteFolder } from '../../client/folder/site-folder.ts'
import type { Resident } from '../places.ts'
import type { LabState } from '../state.ts'
import { cacheDirectory } from '../tools.ts'
import { rehearsalFiles } from './files.ts'

// The owner's computer in a rehearsal. It has a home and a site folder of its own, so that a rotated token, a kubeconfig
// or the addresses of nodes never reach those of the real site.

export const laptop: Resident = { name: 'laptop', index: 253 }

/** Copies a site folder, with the keys that it keeps elsewhere. No link in the copy leads back to the original. */
export async function copyFolder(site: SiteFolder, directory: string): Promise<SiteFolder> {
  const leftOut = new Set(['.git', layout.nodes].map((name) => join(site.directory, name)))
  const filter = (path: string): boolean => !leftOut.has(path) && existsSync(path)
  const options = { recursive: true, dereference: true, mode: constants.COPYFILE_FICLONE, filter }
  await cp(site.directory, directory, options)
  const copy = new SiteFolder(directory)
  const settings = {
    ...site.settings(),
    ...(site.local().operatorKey && { operatorKey: site.path('operatorKey') }),
  }
  await forgetCluster(copy)
  await copy.changeLocal({ operatorKey: undefined })
  for (const key of ['operatorKey', 'imageKey', 'secureBoot'] as const) {
    if (settings[key] === undefined) continue
    const inFolder = relative(site.directory, site.path(key))
    const path = inFolder.startsWith('..') ? layout[key] : inFolder
    await cp(site.path(key), join(directory, path), options)
    await copy.changeSettings({ [key]: path })
  }
  for (const key of ['base', 'k3s'] as const)
    if (settings[key]?.startsWith('..'))
      await copy.changeSettings({ [key]: resolve(site.directory, settings[key]) })
  return copy
}

/** On the laptop, commands run in the copy of the site folder. */
export function inFolder(state: LabState, machine: string, command: readonly string[]): readonly string[] {
  const isLaptop = state.bootsOs === true && machine === laptop.name
  return isLaptop ? ['env', '--chdir', join(state.directory, rehearsalFiles.folder), ...command] : command
}

export function laptopEnvironment(
  { directory }: LabState,
  usual: Record<string, string>,
): Record<string, string> {
  return {
    ...usual,
    PATH: `${join(directory, 'bin')}:${usual['PATH'] ?? ''}`,
    HOME: join(directory, laptop.name),
    MUSTER_SITE: join(directory, rehearsalFiles.folder),
    MUSTER_CONNECT_DIRECTORY: '',
    // It can download nothing, so it uses what this computer has downloaded.
    XDG_CACHE_HOME: dirname(cacheDirectory('')),
  }
}
