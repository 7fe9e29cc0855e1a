import { fieldsOf, itemsOf, parseJson, textOf } from '../../../core/model/json.ts'
import { readContent } from './content.ts'
import { DamagedInput, quoted } from '../../../system/damaged.ts'
import type { FileRange } from '../../../system/tar-index.ts'
import type { Root } from './root.ts'
import { checkDigest } from './spool.ts'

// Container images on disk, as buildah, podman, skopeo and docker save them: an OCI layout, or Docker's older format.

/** A container image whose layers are local files. */
export interface SavedImage {
  /** The image's configuration, unchecked. */
  readonly config: unknown
  /** From the base up. Docker's format has only the digests of the uncompressed layers, in the configuration. */
  readonly layers: readonly { readonly content: FileRange; readonly digest?: string }[]
}

/** Registries refuse larger manifests. */
const jsonBytesMax = 8 * 2 ** 20
/** An index of a saved image may point to the index of its platforms. */
const indexDepthMax = 4

type Fields = ReturnType<typeof fieldsOf>

/** Whether these are the files of a saved image. */
export function isSavedImage(files: Root): boolean {
  return ['oci-layout', 'manifest.json'].some((name) => files.file(name) !== undefined)
}

/** Finds the image with this tag or name, or the only one, among the files of a directory or archive. Throws DamagedInput. */
export async function readSavedImage(
  files: Root,
  name: string | undefined,
  wanted: string,
): Promise<SavedImage> {
  if (files.file('index.json') !== undefined) return readLayout(files, name, wanted)
  if (files.file('manifest.json') === undefined)
    throw new DamagedInput(
      'it has neither index.json nor manifest.json: for a root file system, use tar: or dir:',
    )
  const images = itemsOf(jsonOf(fileOf(files, 'manifest.json'))).map((each) => fieldsOf(each))
  const { Config, Layers } = named(images, name, ({ RepoTags }) => textsOf(itemsOf(RepoTags)))
  const path = textOf(Config) ?? ''
  const digest = /[\da-f]{64}/.exec(path)?.[0]
  if (digest !== undefined) await checkDigest(fileOf(files, path), `sha256:${digest}`)
  const layers = textsOf(itemsOf(Layers)).map((layer) => ({ content: fileOf(files, layer) }))
  return { config: jsonOf(fileOf(files, path)), layers }
}

async function readLayout(files: Root, name: string | undefined, wanted: string): Promise<SavedImage> {
  const blob = (descriptor: unknown): { content: FileRange; digest: string } => {
    const digest = textOf(fieldsOf(descriptor)['digest']) ?? ''
    if (!/^sha(256|512):[\da-f]+$/.test(digest)) throw new DamagedInput(`${quoted(digest)} is not a digest`)
    return { content: fileOf(files, `blobs/${digest.replace(':', '/')}`), digest }
  }
  const read = async (descriptor: unknown): Promise<Fields> => {
    const { content, digest } = blob(descriptor)
    await checkDigest(content, digest)
    return fieldsOf(jsonOf(content))
  }
  let next = named(
    forPlatform(wanted, fieldsOf(jsonOf(fileOf(files, 'index.json')))['manifests']),
    name,
    annotatedNames,
  )
  for (let depth = 0; depth < indexDepthMax; depth++) {
    const { manifests, config, layers } = await read(next)
    if (manifests === undefined)
      return { config: await read(config), layers: itemsOf(layers).map((layer) => blob(layer)) }
    next = named(forPlatform(wanted, manifests).slice(0, 1), undefined, annotatedNames)
  }
  throw new DamagedInput('its indexes point only to further indexes')
}

function annotatedNames({ annotations }: Fields): readonly string[] {
  return textsOf(
    ['org.opencontainers.image.ref.name', 'io.containerd.image.name'].map(
      (key) => fieldsOf(annotations)[key],
    ),
  )
}

/** All images among these files, each with the architectures that were saved of it. Throws DamagedInput. */
export function listSavedImages(
  files: Root,
): readonly { readonly names: readonly string[]; readonly architectures: readonly string[] }[] {
  const architecturesAt = (path: string, depth = 0): readonly string[] => {
    // An index also lists the platforms that were not saved.
    if (depth > indexDepthMax || files.file(path) === undefined) return []
    const { architecture, manifests, config } = fieldsOf(jsonOf(fileOf(files, path)))
    if (architecture !== undefined) return textsOf([architecture]).filter((name) => name !== 'unknown')
    return [...itemsOf(manifests), config].flatMap((each) => architecturesAt(blobOf(each), depth + 1))
  }
  const blobOf = (descriptor: unknown): string =>
    `blobs/${(textOf(fieldsOf(descriptor)['digest']) ?? '').replace(':', '/')}`
  if (files.file('index.json') === undefined)
    return itemsOf(jsonOf(fileOf(files, 'manifest.json'))).map((image) => ({
      names: textsOf(itemsOf(fieldsOf(image)['RepoTags'])),
      architectures: architecturesAt(textOf(fieldsOf(image)['Config']) ?? ''),
    }))
  return itemsOf(fieldsOf(jsonOf(fileOf(files, 'index.json')))['manifests']).map((image) => ({
    // containerd's annotation has the whole name, and OCI's may have only the tag.
    names: annotatedNames(fieldsOf(image)).slice(-1),
    architectures: architecturesAt(blobOf(image)),
  }))
}

function forPlatform(wanted: string, manifests: unknown): readonly Fields[] {
  const all = itemsOf(manifests).map((each) => fieldsOf(each))
  const platforms = all.map(({ platform }) => (platform === undefined ? wanted : platformOf(platform)))
  if (all.length > 0 && !platforms.includes(wanted))
    throw otherPlatform([...new Set(platforms)].join(', '), wanted)
  return all.filter((_, at) => platforms[at] === wanted)
}

/** Such as `linux/amd64`, from the configuration of an image or the platform in an index. */
export function platformOf(value: unknown): string {
  const { os, architecture } = fieldsOf(value)
  return textsOf([os, architecture]).join('/')
}

/** The error for an input that is not for the wanted platform. */
export function otherPlatform(platform: string, wanted: string): DamagedInput {
  return new DamagedInput(
    `it is for ${quoted(platform)}, but the image is for ${wanted}: build it with --platform ${wanted}, or change --arch`,
  )
}

function named<T>(all: readonly T[], name: string | undefined, namesOf: (one: T) => readonly string[]): T {
  // Tools put a registry before a name, and some keep only its tag.
  const matches = (each: string): boolean =>
    each === name || each.endsWith(`/${name}`) || each.endsWith(`:${name}`)
  const [first, second] =
    name === undefined ? all : all.filter((one) => namesOf(one).some((each) => matches(each)))
  if (first !== undefined && second === undefined) return first
  if (all.length === 0) throw new DamagedInput('it has no image')
  const names = quoted(all.flatMap((one) => namesOf(one)).join(', '))
  throw new DamagedInput(
    first === undefined
      ? `it has no image ${quoted(name ?? '')}, only ${names}`
      : `it has several images: add :NAME for one of ${names}`,
  )
}

function fileOf(files: Root, path: string): FileRange {
  const content = files.file(path)?.content
  if (content === undefined || Buffer.isBuffer(content)) throw new DamagedInput(`${quoted(path)} is missing`)
  return content
}

function jsonOf(file: FileRange): unknown {
  const value = file.size > jsonBytesMax ? undefined : parseJson(readContent(file))
  if (value === undefined)
    throw new DamagedInput('its index, manifest or configuration is not valid JSON, or too large')
  return value
}

function textsOf(values: readonly unknown[]): readonly string[] {
  return values.flatMap((value) => textOf(value) ?? [])
}
