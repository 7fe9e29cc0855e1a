import { parse, YAMLParseError } from 'yaml'
import type { SavedText } from '../../system/saved-text.ts'
import { likelyMistake, strayIn } from '../yaml-mistakes.ts'
import { Untranslatable } from './links.ts'

// The files of a NoCloud volume or a config drive.

/** Reads a file of the volume. Undefined if it is missing. */
export type ReadFile = (path: string) => SavedText | undefined

type VolumeFiles = Readonly<Record<'user' | 'meta' | 'network' | 'vendor', string> & { isDrive: boolean }>

export function filesOfVolume(label: string): VolumeFiles {
  if (label.toLowerCase() !== 'config-2')
    return {
      isDrive: false,
      user: 'user-data',
      meta: 'meta-data',
      network: 'network-config',
      vendor: 'vendor-data',
    }
  return {
    isDrive: true,
    user: 'openstack/latest/user_data',
    meta: 'openstack/latest/meta_data.json',
    network: 'openstack/latest/network_data.json',
    vendor: 'openstack/latest/vendor_data.json',
  }
}

/**
 * YAML or JSON, with strings for all scalars, so that no address is taken for a number. Keys without a value are dropped.
 * Of a repeated key, the last counts, as for cloud-init. Throws Untranslatable.
 */
export function valuesOf(text: string): unknown {
  if (text.includes('\uFFFD')) throw new Untranslatable('it is not text')
  const tidy = (key: unknown, value: unknown): unknown => {
    // With such a space for indentation, the file may still be YAML, but of another shape.
    const stray = typeof key === 'string' ? strayIn(key) : undefined
    if (stray !== undefined)
      throw new Untranslatable(`the key ${JSON.stringify(String(key).trim())} has ${stray}`)
    return typeof value === 'string' && /^(null|~|)$/.test(value) ? undefined : value
  }
  try {
    return parse(text, tidy, { schema: 'failsafe', merge: true, uniqueKeys: false, logLevel: 'error' })
  } catch (error) {
    if (!(error instanceof YAMLParseError)) throw error
    const mistake = likelyMistake(text, error.linePos?.[0].line ?? 1, error.message)
    throw new Untranslatable(
      mistake === undefined
        ? error.message
        : `line ${mistake.line}, column ${mistake.column}: ${mistake.message}`,
    )
  }
}

/** Keys come as one text, a list, or a map by name. */
export function textsIn(value: unknown): string[] {
  if (typeof value === 'string')
    return value
      .split('\n')
      .map((line) => line.trim())
      .filter(Boolean)
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(textsIn) : []
}
