import { version as musterVersion } from '../../../version.ts'
import { fieldsOf, itemsOf, parseJson, textOf } from '../../../core/model/json.ts'
import { sha256 } from '../../../system/sha256.ts'
import type { Distribution } from '../root/boot-parts.ts'
import { asUuid } from '../stages/verity.ts'
import type { Component } from './components.ts'

/** Name of the SBOM in an image's directory and on its ISO. The manifest does not list it: older machines would refuse. */
export const sbomFile = 'sbom.spdx.json'

/** Path of the same bytes in the root, where the image's signature covers them. */
export const sbomPath: string = `usr/lib/muster/${sbomFile}`

/** What an SBOM describes. */
export interface SbomContent {
  readonly version: string
  /** Left out for the program alone. */
  readonly distribution?: Distribution
  readonly components: readonly Component[]
  readonly epochSeconds: number
}

/** An SBOM in SPDX 2.3. The same content gives the same bytes, and nothing in it tells where it was built. */
export function encodeSbom({ version, distribution, components, epochSeconds }: SbomContent): Buffer {
  const unknown = { downloadLocation: 'NOASSERTION', filesAnalyzed: false }
  const image = {
    SPDXID: 'SPDXRef-Image',
    name: distribution ? 'muster-image' : 'muster-program',
    versionInfo: version,
    ...unknown,
    primaryPackagePurpose: 'ARCHIVE',
  }
  // Scanners choose the distribution's advisories by this entry.
  const system = distribution && {
    SPDXID: 'SPDXRef-OperatingSystem',
    name: distribution.id,
    ...(distribution.version === '' ? {} : { versionInfo: distribution.version }),
    ...unknown,
    primaryPackagePurpose: 'OPERATING_SYSTEM',
  }
  const packages = [...new Map(components.map((each) => [each.purl, each])).values()]
    .toSorted((a, b) => (a.purl < b.purl ? -1 : 1))
    .map(({ name, version: versionInfo, purl, licence }) => ({
      SPDXID: `SPDXRef-Package-${sha256(purl).slice(0, 16)}`,
      name,
      versionInfo,
      ...unknown,
      licenseDeclared: licence ?? 'NOASSERTION',
      externalRefs: [{ referenceCategory: 'PACKAGE-MANAGER', referenceType: 'purl', referenceLocator: purl }],
    }))
  const relation = (spdxElementId: string, relationshipType: string, relatedSpdxElement: string): object => ({
    spdxElementId,
    relationshipType,
    relatedSpdxElement,
  })
  const contained = system ? [system, ...packages] : packages
  const content = {
    creationInfo: {
      created: new Date(epochSeconds * 1_000).toISOString().replace('.000', ''),
      creators: [`Tool: muster-${musterVersion}`],
    },
    packages: [image, ...contained],
    relationships: [
      relation('SPDXRef-DOCUMENT', 'DESCRIBES', image.SPDXID),
      ...contained.map(({ SPDXID }) => relation(image.SPDXID, 'CONTAINS', SPDXID)),
    ],
  }
  const head = {
    spdxVersion: 'SPDX-2.3',
    dataLicense: 'CC0-1.0',
    SPDXID: 'SPDXRef-DOCUMENT',
    name: `${image.name}-${version}`,
    documentNamespace: `urn:uuid:${asUuid(sha256(JSON.stringify(content)))}`,
  }
  return Buffer.from(`${JSON.stringify({ ...head, ...content }, undefined, 1)}\n`)
}

/** A package of an SBOM. `kind` is the type of its package URL, such as `deb`, or `os` for the distribution. */
export interface ListedPackage {
  readonly kind: string
  readonly name: string
  readonly version: string
}

/** Reads the packages of an SBOM that muster wrote; undefined if it is none. */
export function decodeSbom(bytes: Uint8Array): readonly ListedPackage[] | undefined {
  const packages = itemsOf(fieldsOf(parseJson(bytes))['packages']).map((each) => fieldsOf(each))
  if (packages.length === 0) return undefined
  // Names and versions are printed, so they must not control a terminal.
  const printable = (value: unknown): string => (textOf(value) ?? '').replaceAll(/\p{Cc}/gu, '?')
  return packages
    .filter(({ SPDXID }) => SPDXID !== 'SPDXRef-Image')
    .map(({ name, versionInfo, externalRefs }) => {
      const purl = printable(fieldsOf(itemsOf(externalRefs)[0])['referenceLocator'])
      return {
        kind: /^pkg:(\w+)/.exec(purl)?.[1] ?? 'os',
        name: printable(name),
        version: printable(versionInfo),
      }
    })
}
