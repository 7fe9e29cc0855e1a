import { buffer } from 'node:stream/consumers'
import { imageFiles } from '../model/layout.ts'
import { type ImageManifest, parseManifest } from '../model/manifest.ts'
import { sectionContent } from '../model/pe.ts'
import { ukiHeadBytes } from '../model/uki.ts'
import type { ImageSource } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { decodeSbom, type ListedPackage, sbomFile } from './sbom/spdx.ts'

/** What is compared of an image. */
export interface ImageSummary {
  readonly source: string
  readonly manifest: ImageManifest
  readonly kernelArguments: readonly string[]
  /** Undefined: the image has no SBOM, like those before 0.3.0. */
  readonly packages: readonly ListedPackage[] | undefined
}

/** A package that is added (no `from`), removed (no `to`), or has another version. */
export interface PackageChange {
  readonly kind: string
  readonly name: string
  readonly from?: string
  readonly to?: string
}

/** What an upgrade from one image to another changes. */
export interface ImageDiff {
  readonly from: Side
  readonly to: Side
  readonly kernelArguments: { readonly added: readonly string[]; readonly removed: readonly string[] }
  /** Empty unless both have an SBOM. */
  readonly packages: readonly PackageChange[]
}

interface Side {
  readonly source: string
  readonly manifest: ImageManifest
  readonly hasSbom: boolean
}

/** An SBOM takes about 600 bytes for a package. */
const documentBytesMax = 32 * 2 ** 20

/** Reads the small files of an image, and the start of its boot entry. Checks no signature. Throws ERR_IMAGE_UNKNOWN. */
export async function summarise(source: Pick<ImageSource, 'name' | 'read' | 'open'>): Promise<ImageSummary> {
  const unknown = (detail: string): MusterError =>
    new MusterError('ERR_IMAGE_UNKNOWN', { path: source.name, detail })
  const bytes = await source.read(imageFiles.manifest, documentBytesMax)
  if (bytes === undefined) throw unknown(`it has no ${imageFiles.manifest}`)
  const parsed = parseManifest(bytes)
  if (!parsed.ok) throw unknown(`its manifest: ${parsed.detail}`)
  const { manifest } = parsed
  const sbom = await source.read(sbomFile, documentBytesMax)
  const packages = sbom && decodeSbom(sbom)
  if (sbom !== undefined && packages === undefined) throw unknown(`${sbomFile} is damaged`)
  const part = { offset: 0, bytes: Math.min(ukiHeadBytes, manifest.files[imageFiles.installed].bytes) }
  const head = await buffer(source.open(imageFiles.installed, part))
  const words = new TextDecoder().decode(sectionContent(head, '.cmdline')).split(/[\s\p{Cc}]+/u)
  const kernelArguments = words.filter((word) => word !== '' && !/^muster\.(?!config=)/.test(word))
  return { source: source.name, manifest, kernelArguments, packages }
}

export function diffImages(from: ImageSummary, to: ImageSummary): ImageDiff {
  const side = ({ source, manifest, packages }: ImageSummary): Side => ({
    source,
    manifest,
    hasSbom: packages !== undefined,
  })
  const onlyIn = (one: ImageSummary, other: ImageSummary): readonly string[] =>
    one.kernelArguments
      .filter((word) => !other.kernelArguments.includes(word))
      // A configuration may have a token.
      .map((word) => word.replace(/^(muster\.config=).*/, '$1...'))
  return {
    from: side(from),
    to: side(to),
    kernelArguments: { added: onlyIn(to, from), removed: onlyIn(from, to) },
    packages: from.packages && to.packages ? changesOf(from.packages, to.packages) : [],
  }
}

function changesOf(
  before: readonly ListedPackage[],
  after: readonly ListedPackage[],
): readonly PackageChange[] {
  const keyOf = ({ kind, name }: ListedPackage): string => `${kind} ${name}`
  const [old, current] = [Map.groupBy(before, keyOf), Map.groupBy(after, keyOf)]
  // npm can bundle a package in several versions.
  const versions = (all: readonly ListedPackage[] | undefined): string | undefined =>
    all
      ?.map(({ version }) => version)
      .toSorted()
      .join(', ')
  return [...new Map([...before, ...after].map((each) => [keyOf(each), each]))]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([key, { kind, name }]) => {
      const [from, to] = [versions(old.get(key)), versions(current.get(key))]
      return from === to
        ? []
        : [{ kind, name, ...(from === undefined ? {} : { from }), ...(to === undefined ? {} : { to }) }]
    })
}
