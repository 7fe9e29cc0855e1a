import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { ConfigSource } from '../config/index.ts'
import { unreadable } from '../errors/index.ts'
import { exposureOf } from '../system/files.ts'
import { asApplied } from '../system/hardware.ts'
import { readSavedBytes, savedText } from '../system/saved-text.ts'

/** The directory for cloud-config files on a machine. */
export const configDirectory = '/etc/muster'

/**
 * Reads the named files or, if none is named, every `*.yaml` and `*.yml` in the configuration directory below `root`,
 * in alphabetical order. Only those are known to be this machine's. Throws ERR_CONFIG_UNREADABLE if one of them cannot be read.
 */
export function readConfigFiles(configFiles: readonly string[], root: string): ConfigSource[] {
  const paths = configFiles.length > 0 ? configFiles : filesIn(join(root, configDirectory))
  const sources = paths.map((path) => ({
    path,
    ...savedText(readSavedBytes(path)),
    exposure: exposureOf(path),
  }))
  return configFiles.length > 0 ? sources : asApplied(sources, root)
}

function filesIn(directory: string): string[] {
  try {
    return readdirSync(directory)
      .filter((name) => /\.ya?ml$/.test(name))
      .toSorted()
      .map((name) => join(directory, name))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw unreadable(directory, error)
  }
}
