import { existsSync, rmSync } from 'node:fs'
import { removeGroups, thawGroups } from './cgroups.ts'
import { switchesOf } from './namespaces.ts'
import { endProcess } from './processes.ts'
import { labAbsent, labHome } from './state.ts'

/** Ends a lab and leaves nothing behind. Throws ERR_LAB_ABSENT if there is no such lab. */
export async function endLab(name: string): Promise<void> {
  if (!(await clearLab(name))) throw labAbsent(name)
}

/**
 * Removes whatever there is of a lab; false if there is nothing. Killing the lab's first process ends everything in its
 * pid namespace; namespaces, links, rules and mounts disappear with the last process in them.
 */
export async function clearLab(name: string): Promise<boolean> {
  const directory = labHome.directoryOf(name)
  const state = labHome.load(name)
  // The directory is in /tmp, where old files may be cleaned up. Processes are found even without the state file.
  const inits = [...switchesOf(directory), ...(state === undefined ? [] : [state.init])]
  if (!existsSync(directory) && inits.length === 0) return false
  const ended = [...inits, ...(state?.hosts ?? []).map((host) => host.init)].map(endProcess)
  await Promise.all([...ended, state?.groups && thawGroups(directory)])
  if (state === undefined || state.groups !== undefined) await removeGroups(directory)
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
  labHome.release()
  return true
}
