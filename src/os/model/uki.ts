import { k3sMark, k3sVersionName, kernelParameters, levelName, processorLevelName } from './layout.ts'
import { parseRelease } from './os-release.ts'
import { readSections, sectionContent, usedBytes } from './pe.ts'
import { xfsMark } from './xfs.ts'

// Reads what a unified kernel image says of itself: its os-release and kernel command line.

/** What a boot entry says of itself. */
export interface UkiFacts {
  /** IMAGE_ID, else ID, of its os-release: what the loader sorts by first. */
  readonly sortKey: string
  /** IMAGE_VERSION, else VERSION_ID: what it sorts by next. */
  readonly version: string
  /** `installed`, `live`, `recovery`, or empty. */
  readonly mode: string
  /** Root hash on its command line, or empty. */
  readonly imageId: string
  readonly blocks: number
  readonly salt: string
  /** Where its last section ends. Firmware refuses a shorter file: it was cut. */
  readonly bytes: number
  /** Highest protocol level that its muster supports. Left out before muster 0.3.0. */
  readonly level?: number
}

/** Bytes at the beginning of a UKI within which its section table, os-release and command line lie. */
export const ukiHeadBytes: number = 1_024 * 1_024

/** Reads a UKI, or its first `ukiHeadBytes`. Undefined if it is not one: then the loader does not list it either. */
export function readUki(file: Uint8Array): UkiFacts | undefined {
  const sections = readSections(file)
  const release = textOf(file, '.osrel')
  if (sections === undefined || release === undefined) return undefined
  const values = parseRelease(release)
  const sortKey = values.get('IMAGE_ID') ?? values.get('ID')
  const version = values.get('IMAGE_VERSION') ?? values.get('VERSION_ID')
  if (sortKey === undefined || version === undefined) return undefined
  const value = (key: string): string => kernelParameterOf(file, key)
  return {
    sortKey,
    version,
    mode: value(kernelParameters.mode),
    imageId: value(kernelParameters.root),
    blocks: Number(value(kernelParameters.blocks)) || 0,
    salt: value(kernelParameters.salt),
    bytes: Math.max(...sections.map((section) => section.fileOffset + usedBytes(section))),
    ...(values.has(levelName) ? { level: Number(values.get(levelName)) } : {}),
  }
}

/**
 * Version of k3s in the image that a UKI starts, from the UKI or its first `ukiHeadBytes`. Empty: there is none. `unknown`:
 * the image does not say which.
 */
export function k3sVersionOf(file: Uint8Array): string {
  const release = textOf(file, '.osrel') ?? ''
  const hasK3s = release.split('\n').includes(k3sMark)
  return parseRelease(release).get(k3sVersionName) ?? (hasK3s ? 'unknown' : '')
}

/** The x86-64 level that the image of a UKI needs, from the UKI or its first `ukiHeadBytes`. */
export function processorLevelIn(file: Uint8Array): number {
  return Number(parseRelease(textOf(file, '.osrel') ?? '').get(processorLevelName) ?? 1)
}

/** Whether the image that a UKI starts can mount XFS, from the UKI or its first `ukiHeadBytes`. */
export function supportsXfs(file: Uint8Array): boolean {
  return (textOf(file, '.osrel') ?? '').split('\n').includes(xfsMark)
}

/** The kernel command line of a UKI, from the UKI or its first `ukiHeadBytes`. */
export function commandLineIn(file: Uint8Array): string {
  return textOf(file, '.cmdline') ?? ''
}

/** A value on the kernel command line of a UKI; empty if there is none. */
export function kernelParameterOf(file: Uint8Array, key: string): string {
  const words = commandLineIn(file).trim().split(/\s+/)
  return words.findLast((word) => word.startsWith(`${key}=`))?.slice(key.length + 1) ?? ''
}

function textOf(file: Uint8Array, section: string): string | undefined {
  const content = sectionContent(file, section)
  return content && new TextDecoder().decode(content).replaceAll('\0', '')
}
