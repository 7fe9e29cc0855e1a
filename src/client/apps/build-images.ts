import { join, resolve } from 'node:path'
import { tagOf } from '../../apps/image-names.ts'
import { type AppBlob, type AppImage, megabytes, type PlatformImage } from '../../apps/release.ts'
import type { ImageFile } from '../../config/app-file.ts'
import { fieldsOf, itemsOf, parseJson } from '../../core/model/json.ts'
import { streamContent } from '../../os/image/root/content.ts'
import { filesAt } from '../../os/image/root/open-root.ts'
import { listSavedImages, platformOf, readSavedImage } from '../../os/image/root/saved-image.ts'
import { Spool } from '../../os/image/root/spool.ts'
import { dockerAccess } from '../../os/registry/docker-access.ts'
import { type Descriptor, digestOf, mediaTypes, type OciArchitecture } from '../../os/registry/manifest.ts'
import { parseReference } from '../../os/registry/reference.ts'
import { Repository } from '../../os/registry/repository.ts'
import { DamagedInput } from '../../system/damaged.ts'
import { closing, scratchDirectory } from '../../system/disposable.ts'
import { isFile } from '../../system/files.ts'
import type { FileRange } from '../../system/tar-index.ts'
import { addBytes, type Build, cannotBuild } from './build-context.ts'

const largeLayerBytes = 100e6

/** Collects container images. Pods name one from a registry by its digest there, even if it is stored uncompressed. */
export class ImageCollector {
  readonly #build: Build
  /** Images often share layers. */
  readonly #pulled = new Map<string, AppBlob>()

  constructor(build: Build) {
    this.#build = build
  }

  /** Throws ERR_APP_BUILD, ERR_REGISTRY_*. */
  async add(image: ImageFile): Promise<AppImage> {
    const { name, archive, uncompressed = false } = image
    const { architectures, scratch, say } = this.#build
    const platforms: Record<string, PlatformImage> = {}
    let upstream: string | undefined
    for (const architecture of architectures) {
      const how = uncompressed ? ', uncompressed' : ''
      say(
        archive === undefined
          ? `pulling ${name} for ${architecture}${how}`
          : `reading ${name} for ${architecture}`,
      )
      using directory = scratchDirectory(join(scratch, 'layers-'))
      const spool = new Spool(directory.path)
      try {
        if (archive === undefined)
          [platforms[architecture], upstream] = await this.#pull(image, architecture, upstream, spool)
        else platforms[architecture] = await this.#read(name, archive, architecture, spool)
      } catch (error) {
        throw error instanceof DamagedInput ? cannotBuild(`${archive ?? name}: ${error.message}`) : error
      }
    }
    return {
      name,
      platforms,
      digest: upstream ?? digestOfAll(platforms),
    }
  }

  /** @param known the digest that the tag had for the first architecture */
  async #pull(
    { name, uncompressed }: ImageFile,
    architecture: OciArchitecture,
    known: string | undefined,
    spool: Spool,
  ): Promise<[PlatformImage, string]> {
    const { store, environment, signal, say } = this.#build
    const reference = parseReference(`oci:${name}`)
    await using repository = closing(
      new Repository(
        { ...reference, digest: known ?? reference.digest },
        { access: dockerAccess(environment), signal, say },
      ),
    )
    const { digest, manifest, bytes } = await repository.resolve(architecture)
    const config = parseJson(await repository.read(manifest.config))
    requirePlatform(config, architecture)
    if (uncompressed)
      return [
        await this.#repack(
          config,
          manifest.layers.map((layer) => () => spool.take(repository.blob(layer), layer.size)),
        ),
        digest,
      ]
    const largest = Math.max(...manifest.layers.map(({ size }) => size))
    if (largest > largeLayerBytes)
      say(
        `  a layer of ${megabytes(largest)} travels whole when it changes. If you build this image, mark it \`uncompressed\``,
      )
    const blobs: AppBlob[] = []
    for (const each of [manifest.config, ...manifest.layers]) {
      if (!this.#pulled.has(each.digest))
        this.#pulled.set(each.digest, await store.addBlob(repository.blob(each)))
      blobs.push(this.#pulled.get(each.digest)!)
    }
    const mediaType = String(fieldsOf(parseJson(bytes))['mediaType'] ?? mediaTypes.manifest)
    return [{ mediaType, manifest: await addBytes(this.#build, bytes), blobs }, digest]
  }

  async #read(
    name: string,
    archive: string,
    architecture: OciArchitecture,
    spool: Spool,
  ): Promise<PlatformImage> {
    const path = resolve(this.#build.directory, archive)
    const files = await filesAt(path, !(await isFile(path)), spool)
    const saved = listSavedImages(files).flatMap(({ names }) => names)
    // An OCI directory may name an image by its tag alone.
    if (saved.length > 0 && !saved.some((each) => [each, tagOf(each) || 'latest'].includes(tagOf(name))))
      this.#build.say(
        `warning: ${archive} has ${saved.join(', ')}, which the release calls ${name}. Is the archive out of date?`,
      )
    const isOneOfMany = new Set(listSavedImages(files).map(({ names }) => names.join())).size > 1
    const { config, layers } = await readSavedImage(
      files,
      isOneOfMany ? name.replace(/^docker\.io\/(library\/)?/, '') : undefined,
      `linux/${architecture}`,
    )
    requirePlatform(config, architecture)
    return this.#repack(
      config,
      layers.map(
        ({ content }) =>
          () =>
            spool.plain(content),
      ),
    )
  }

  /** Without compression, a small change of a large layer changes few chunks. */
  async #repack(config: unknown, sources: readonly (() => Promise<FileRange>)[]): Promise<PlatformImage> {
    const layers: AppBlob[] = []
    for (const source of sources) {
      this.#build.signal.throwIfAborted()
      layers.push(await this.#build.store.addBlob(streamContent(await source())))
    }
    const described = layers.map((layer) => descriptorOf('application/vnd.oci.image.layer.v1.tar', layer))
    if (
      itemsOf(fieldsOf(fieldsOf(config)['rootfs'])['diff_ids']).join() !==
      described.map(({ digest }) => digest).join()
    )
      throw new DamagedInput('its layers do not match their digests')
    const json = (value: unknown): Promise<AppBlob> =>
      addBytes(this.#build, Buffer.from(JSON.stringify(value)))
    const [settings, mediaType] = [await json(config), mediaTypes.manifest]
    const manifest = await json({
      schemaVersion: 2,
      mediaType,
      config: descriptorOf('application/vnd.oci.image.config.v1+json', settings),
      layers: described,
    })
    return { mediaType, manifest, blobs: [settings, ...layers] }
  }
}

function requirePlatform(config: unknown, architecture: string): void {
  if (platformOf(config) !== `linux/${architecture}`)
    throw new DamagedInput(
      `it is for ${platformOf(config) || 'no platform'}, but the release needs linux/${architecture}`,
    )
}

function descriptorOf(mediaType: string, { sha256, bytes }: AppBlob): Descriptor {
  return { mediaType, digest: `sha256:${sha256}`, size: bytes }
}

/** That of the only manifest, or of an index of them. */
function digestOfAll(platforms: Readonly<Record<string, PlatformImage>>): string {
  const manifests = Object.entries(platforms).map(([architecture, { mediaType, manifest }]) => ({
    ...descriptorOf(mediaType, manifest),
    platform: { architecture, os: 'linux' },
  }))
  return manifests.length === 1
    ? manifests[0]!.digest
    : digestOf(Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType: mediaTypes.index, manifests })))
}
