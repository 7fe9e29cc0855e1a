import { compareVersions } from '../../core/model/version.ts'

// The ESP has two copies of the boot loader: at the path in the firmware's boot list, and at the fallback path.

type LoaderPath = string

/** The loader that booted this machine, as it reported itself. */
export interface BootedLoader {
  /** The variable `LoaderInfo`, for example `systemd-boot 252.39-1`. */
  readonly info: string
  /** The variable `LoaderImageIdentifier`, for example `\EFI\BOOT\BOOTX64.EFI`. */
  readonly path: string
}

/** The version that systemd-boot has in its own file; undefined for any other program. */
export function loaderVersion(program: Uint8Array): string | undefined {
  return /#### LoaderInfo: systemd-boot (\S+) ####/.exec(new TextDecoder('latin1').decode(program))?.[1]
}

/** A copy of the loader that is to be written. */
export interface LoaderReplacement {
  readonly path: LoaderPath
  /** The copy that it is restored from. Left out: it gets the image's loader. */
  readonly from?: LoaderPath
}

/**
 * The copies to replace with the loader of a good image. The copy that booted the machine comes first. The other one
 * follows only when the new version has booted it, so one copy has always worked here. No copy is downgraded.
 * @param installed the version at each path; undefined if the file is missing or unreadable
 */
export function loadersToReplace(
  wanted: string,
  installed: Readonly<Record<LoaderPath, string | undefined>>,
  booted: BootedLoader,
): readonly LoaderReplacement[] {
  const isOlder = (version: string | undefined): boolean =>
    version === undefined || compareVersions(version, wanted) < 0
  const paths = Object.keys(installed)
  const outdated = paths.filter((path) => isOlder(installed[path]))
  const version = /^systemd-boot (\S+)$/.exec(booted.info)?.[1]
  const used = booted.path.replaceAll('\\', '/').replace(/^\//, '').toLowerCase()
  const own = paths.find((path) => path.toLowerCase() === used)
  // Another boot loader is in charge, or the firmware keeps no variables.
  if (version === undefined || own === undefined) return []
  if (!isOlder(version)) return outdated.map((path) => ({ path }))
  const other = paths.find((path) => path !== own)!
  const spare = installed[other]
  // If the other copy is newer, it has failed, and the firmware fell back to this one: the only one that works.
  if (spare !== undefined && compareVersions(spare, version) > 0)
    return isOlder(spare) ? [{ path: other }] : []
  if (!outdated.includes(own)) return []
  return spare === undefined ? [{ path: other, from: own }, { path: own }] : [{ path: own }]
}
