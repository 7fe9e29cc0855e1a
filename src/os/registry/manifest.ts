import { createHash } from 'node:crypto'
import { fieldsOf, itemsOf, parseJson, textOf } from '../../core/model/json.ts'
import { digestPattern } from './reference.ts'

// Manifests and indexes of the OCI image specification. Docker's have the same fields.

export const mediaTypes = {
  index: 'application/vnd.oci.image.index.v1+json',
  manifest: 'application/vnd.oci.image.manifest.v1+json',
  dockerList: 'application/vnd.docker.distribution.manifest.list.v2+json',
  dockerManifest: 'application/vnd.docker.distribution.manifest.v2+json',
} as const

/** Go's name of a processor, as OCI uses it. */
export type OciArchitecture = 'amd64' | 'arm64'

export interface Descriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
  readonly annotations?: Readonly<Record<string, unknown>>
  readonly platform?: { readonly os: string; readonly architecture: string }
}

export interface OciManifest {
  readonly config: Descriptor
  readonly layers: readonly Descriptor[]
}

export interface OciIndex {
  readonly manifests: readonly Descriptor[]
}

/** Undefined if the bytes are neither a manifest nor an index. */
export function parseOciManifest(bytes: Uint8Array): OciManifest | OciIndex | undefined {
  const { schemaVersion, manifests, config, layers } = fieldsOf(parseJson(bytes))
  const isIndex = Array.isArray(manifests)
  const found = (isIndex ? itemsOf(manifests) : [config, ...itemsOf(layers)]).map(readDescriptor)
  const all = found.filter((descriptor) => descriptor !== undefined)
  if (schemaVersion !== 2 || all.length < found.length) return undefined
  return isIndex ? { manifests: all } : { config: all[0]!, layers: all.slice(1) }
}

function readDescriptor(value: unknown): Descriptor | undefined {
  const { mediaType, digest, size, annotations, platform } = fieldsOf(value)
  if (typeof digest !== 'string' || !digestPattern.test(digest)) return undefined
  if (typeof size !== 'number' || !Number.isSafeInteger(size) || size < 0) return undefined
  const [os = '', architecture] = ['os', 'architecture'].map((key) => textOf(fieldsOf(platform)[key]))
  return {
    mediaType: textOf(mediaType) ?? '',
    digest,
    size,
    ...(annotations === undefined ? {} : { annotations: fieldsOf(annotations) }),
    ...(architecture === undefined ? {} : { platform: { os, architecture } }),
  }
}

export function digestOf(bytes: Uint8Array): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`
}
