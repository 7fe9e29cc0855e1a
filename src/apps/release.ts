import {
  boolean,
  type Codec,
  dictionary,
  integer,
  list,
  oneOf,
  pattern,
  struct,
  structWith,
  text,
} from '../core/model/codec.ts'
import type { Crypto } from '../core/model/crypto.ts'
import type { Hash } from '../core/model/ids.ts'
import { parseJson } from '../core/model/json.ts'
import { messageOf, MusterError } from '../errors/index.ts'
import { appLimits } from './limits.ts'

// A release is a signed index of blobs. Each blob has a list of chunks. The index and the lists are chunks too, so the
// index's hash, which is the release's id, is all that a node needs to fetch and verify everything.

/** Returns the verified bytes with this SHA-256, or throws. */
export type ReadChunk = (chunk: Hash) => Promise<Uint8Array>

export type Verifier = Pick<Crypto, 'verifyOperator'>

export interface AppBlob {
  readonly sha256: Hash
  readonly bytes: number
  readonly list: Hash
}

/** The options of a part in app.yaml. Each is true or absent. */
export const partOptions = [
  'skipsWait',
  'skipsHooks',
  'skipsCrds',
  'skipsSchema',
  'skipsValidation',
  'isClientSide',
  'recreates',
] as const

export type PartOptions = Readonly<Partial<Record<(typeof partOptions)[number], boolean>>>

/** One Helm release. */
export interface AppPart extends PartOptions {
  readonly name: string
  readonly chart: AppBlob
  /** Values files, in Helm's order. */
  readonly values: readonly string[]
  readonly apiVersions: readonly string[]
  readonly isTested: boolean
}

export interface PlatformImage {
  readonly mediaType: string
  readonly manifest: AppBlob
  /** Its configuration and layers. */
  readonly blobs: readonly AppBlob[]
}

export interface AppImage {
  /** Fully qualified. */
  readonly name: string
  /** What pods are pinned to. */
  readonly digest: string
  /** By architecture. */
  readonly platforms: Readonly<Record<string, PlatformImage>>
}

export interface AppIndex {
  readonly format: 'muster app 1'
  readonly name: string
  readonly version: string
  readonly namespace: string
  readonly architectures: readonly string[]
  readonly parts: readonly AppPart[]
  readonly images: readonly AppImage[]
  /** The program that applies the parts, by architecture. */
  readonly helm: Readonly<Record<string, AppBlob>>
  readonly timeoutSeconds: number
  readonly settleSeconds: number
  readonly rollsBack: boolean
  readonly adopts: boolean
}

/** A public key and its signature, in hex. */
export interface Signed {
  readonly signer: string
  readonly signature: string
}

export interface AppRelease extends AppIndex {
  readonly id: Hash
  readonly signer: string
}

/** Helm allows 53 characters. */
export const namePattern: RegExp = /^[a-z\d]([a-z\d-]{0,51}[a-z\d])?$/
export const versionPattern: RegExp = /^[A-Za-z\d][\w.+-]{0,62}$/

export const nameCodec: Codec<string> = pattern(namePattern, 'a name')
export const versionCodec: Codec<string> = pattern(versionPattern, 'a version')
export const hashCodec: Codec<Hash> = pattern(/^[\da-f]{64}$/, 'a hash')
export const signatureCodec: Codec<string> = pattern(/^[\da-f]{128}$/, 'a signature')

const blob = struct({ sha256: hashCodec, bytes: integer(), list: hashCodec })
const part: Codec<AppPart> = structWith(
  {
    name: nameCodec,
    chart: blob,
    values: list(text(appLimits.chartBytes), 32),
    apiVersions: list(text(256), 64),
    isTested: boolean,
  },
  Object.fromEntries(partOptions.map((name) => [name, boolean])),
)
const image = struct({
  name: pattern(/^[\w[][\w.:/@[\]-]{0,511}$/, 'an image'),
  digest: pattern(/^sha256:[\da-f]{64}$/, 'a digest'),
  platforms: dictionary(
    struct({ mediaType: text(128), manifest: blob, blobs: list(blob, appLimits.blobsPerImage) }),
    2,
  ),
})
const index: Codec<AppIndex> = struct({
  format: oneOf('muster app 1'),
  name: nameCodec,
  version: versionCodec,
  namespace: nameCodec,
  architectures: list(oneOf('amd64', 'arm64'), 2),
  parts: list(part, appLimits.parts),
  images: list(image, appLimits.images),
  helm: dictionary(blob, 2),
  timeoutSeconds: integer(1, 3_600),
  settleSeconds: integer(0, 3_600),
  rollsBack: boolean,
  adopts: boolean,
})
const signedIndex = struct({ index, signer: hashCodec, signature: signatureCodec })

/** Throws ERR_APP_REFUSED, with the field and its limit, for an index that no node would read. */
export function requireWithinLimits(draft: AppIndex): void {
  try {
    index.read(draft, 'release')
  } catch (error) {
    throw refused(`it exceeds a limit: ${messageOf(error)}`)
  }
}

/** Reads a release, and checks that the key it names has signed it. The caller decides whether to trust that key. */
export async function readRelease(
  id: Hash,
  read: ReadChunk,
  { verifyOperator }: Verifier,
): Promise<AppRelease> {
  const bytes = await read(id)
  try {
    const { index, signer, signature } = signedIndex.read(parseJson(bytes), '')
    if (!verifyOperator(signer, 'muster/app-release/1', index, Buffer.from(signature, 'hex')))
      throw new Error('its signature is invalid')
    return { ...index, id, signer }
  } catch (error) {
    throw unusable(`release ${id.slice(0, 12)}`, messageOf(error))
  }
}

/** What nodes of these architectures need, each blob once. */
export function blobsOf(
  release: AppIndex,
  architectures: readonly string[] = release.architectures,
): readonly AppBlob[] {
  const images = release.images.flatMap(({ platforms }) =>
    architectures.flatMap((each) => platforms[each] ?? []),
  )
  return distinct([
    ...release.parts.map(({ chart }) => chart),
    ...architectures.flatMap((each) => release.helm[each] ?? []),
    ...images.flatMap(({ manifest, blobs }) => [manifest, ...blobs]),
  ])
}

export function distinct(blobs: readonly AppBlob[]): readonly AppBlob[] {
  return [...new Map(blobs.map((each) => [each.list, each])).values()]
}

export function bytesOf(items: readonly { readonly bytes: number }[]): number {
  return items.reduce((sum, { bytes }) => sum + bytes, 0)
}

export function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`
}

export function unusable(source: string, detail: string): MusterError {
  return new MusterError('ERR_APP_RELEASE', { source, detail })
}

export function refused(detail: string): MusterError {
  return new MusterError('ERR_APP_REFUSED', { detail })
}
