// A muster image in a registry is an index with one manifest per architecture. Each file is one uncompressed layer, so its
// digest is the one in manifest.json, and any part of it can be requested by range.

export const artifactType = 'application/vnd.muster.image.v1'

export const titleAnnotation = 'org.opencontainers.image.title'
export const versionAnnotation = 'org.opencontainers.image.version'

/** Files of a pushed image that its manifest.json does not list. */
export const extraFiles = {
  sbom: 'sbom.spdx.json',
  /** The chunk list of a rollout. */
  chunks: 'chunks.cbor',
  /** The release as a rollout names it, with the signature of the image key. */
  release: 'release.cbor',
  /** The image key's signature of the release that stands for all architectures of the index. */
  setSignature: 'set.sig',
} as const

export function mediaTypeOf(file: string): string {
  return file === extraFiles.sbom ? 'application/spdx+json' : 'application/vnd.muster.image.file.v1'
}
