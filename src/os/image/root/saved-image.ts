import { z } from 'zod'
import { type FileRange, readContent } from './content.ts'
import { DamagedRoot, quoted } from './damaged.ts'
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

const descriptor = z.object({
  digest: z.string().regex(/^sha(256|512):[\da-f]{64,128}$/),
  platform: z.object({ os: z.string(), architecture: z.string() }).optional(),
  annotations: z.record(z.string(), z.string()).optional(),
})
type Descriptor = z.infer<typeof descriptor>

const index = z.object({ manifests: z.array(descriptor) })
const manifest = z.object({ config: descriptor, layers: z.array(descriptor) })
const dockerManifest = z.array(
  z.object({ Config: z.string(), RepoTags: z.array(z.string()).nullish(), Layers: z.array(z.string()) }),
)

/** Whether these are the files of a saved image. */
export function isSavedImage(files: Root): boolean {
  return ['oci-layout', 'manifest.json'].some((name) => files.file(name) !== undefined)
}

/** Finds the image with this tag or name, or the only one, among the files of a directory or archive. Throws DamagedRoot. */
export async function readSavedImage(files: Root, name: string | undefined): Promise<SavedImage> {
  if (files.file('index.json') !== undefined) return readLayout(files, name)
  if (files.file('manifest.json') === undefined)
    throw new DamagedRoot(
      'it has neither index.json nor manifest.json: for a root file system, use tar: or dir:',
    )
  const images = parsed(fileOf(files, 'manifest.json'), dockerManifest, 'manifest.json')
  const { Config, Layers } = named(images, name, ({ RepoTags }) => RepoTags ?? [])
  const config = fileOf(files, Config)
  const digest = /[\da-f]{64}/.exec(Config)?.[0]
  if (digest !== undefined) await checkDigest(config, `sha256:${digest}`)
  return {
    config: parsed(config, z.unknown(), Config),
    layers: Layers.map((path) => ({ content: fileOf(files, path) })),
  }
}

async function readLayout(files: Root, name: string | undefined): Promise<SavedImage> {
  const blob = ({ digest }: Descriptor): FileRange => fileOf(files, `blobs/${digest.replace(':', '/')}`)
  const read = async <T>(which: Descriptor, schema: z.ZodType<T>): Promise<T> => {
    await checkDigest(blob(which), which.digest)
    return parsed(blob(which), schema, which.digest)
  }
  const namesOf = ({ annotations = {} }: Descriptor): readonly string[] =>
    ['org.opencontainers.image.ref.name', 'io.containerd.image.name'].flatMap((key) => annotations[key] ?? [])
  let next = named(
    forThisPlatform(parsed(fileOf(files, 'index.json'), index, 'index.json').manifests),
    name,
    namesOf,
  )
  for (let depth = 0; depth < indexDepthMax; depth++) {
    const found = await read(next, z.union([manifest, index]))
    if ('layers' in found) {
      const layers = found.layers.map((layer) => ({ content: blob(layer), digest: layer.digest }))
      return { config: await read(found.config, z.unknown()), layers }
    }
    next = named(forThisPlatform(found.manifests).slice(0, 1), undefined, namesOf)
  }
  throw new DamagedRoot('its indexes point only to further indexes')
}

function forThisPlatform(all: readonly Descriptor[]): readonly Descriptor[] {
  const platforms = all.map(({ platform }) =>
    platform === undefined ? 'linux/amd64' : `${platform.os}/${platform.architecture}`,
  )
  if (all.length > 0 && !platforms.includes('linux/amd64'))
    throw otherPlatform([...new Set(platforms)].join(', '))
  return all.filter((_, at) => platforms[at] === 'linux/amd64')
}

/** The error for an input that is not for x86-64. */
export function otherPlatform(platform: string): DamagedRoot {
  return new DamagedRoot(
    `it is for ${quoted(platform)}, but muster's images are for linux/amd64: build it with --platform linux/amd64`,
  )
}

function named<T>(all: readonly T[], name: string | undefined, namesOf: (one: T) => readonly string[]): T {
  // Tools put a registry before a name, and some keep only its tag.
  const matches = (each: string): boolean =>
    each === name || each.endsWith(`/${name}`) || each.endsWith(`:${name}`)
  const [first, second] =
    name === undefined ? all : all.filter((one) => namesOf(one).some((each) => matches(each)))
  if (first !== undefined && second === undefined) return first
  if (all.length === 0) throw new DamagedRoot('it has no image')
  const names = quoted(all.flatMap((one) => namesOf(one)).join(', '))
  throw new DamagedRoot(
    first === undefined
      ? `it has no image ${quoted(name ?? '')}, only ${names}`
      : `it has several images: add :NAME for one of ${names}`,
  )
}

function fileOf(files: Root, path: string): FileRange {
  const content = files.file(path)?.content
  if (content === undefined || Buffer.isBuffer(content)) throw new DamagedRoot(`${quoted(path)} is missing`)
  return content
}

function parsed<T>(file: FileRange, schema: z.ZodType<T>, name: string): T {
  if (file.size > jsonBytesMax) throw new DamagedRoot(`${quoted(name)} is too large`)
  const text = readContent(file).toString()
  try {
    return schema.parse(JSON.parse(text))
  } catch {
    throw new DamagedRoot(`${quoted(name)} does not describe a container image`)
  }
}
