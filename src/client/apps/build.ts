import type { KeyObject } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { HelmProgram } from '../../apps/helm.ts'
import { qualified, repositoryOf, tagOf } from '../../apps/image-names.ts'
import { appLimits } from '../../apps/limits.ts'
import { isTest, type Rendered } from '../../apps/objects.ts'
import { packOf, streamPack, writeStream } from '../../apps/pack.ts'
import { containersOf, likelyImages } from '../../apps/pod-needs.ts'
import { pushRelease } from '../../apps/registry.ts'
import {
  type AppBlob,
  type AppImage,
  type AppIndex,
  type AppPart,
  blobsOf,
  bytesOf,
  megabytes,
  readRelease,
  requireWithinLimits,
} from '../../apps/release.ts'
import { AppStore } from '../../apps/store.ts'
import { runProgram, signIndex, verifier } from '../../components/app-tools.ts'
import { type AppFile, type ImageFile, secondsIn } from '../../config/app-file.ts'
import { chunkBytesMax } from '../../core/model/limits.ts'
import { counted } from '../../core/status/phrases.ts'
import { hasCode, type MusterError } from '../../errors/index.ts'
import { isInRegistry } from '../../os/model/source-name.ts'
import { dockerAccess } from '../../os/registry/docker-access.ts'
import { parseDestination } from '../../os/registry/push.ts'
import { cacheHome } from '../../system/cache-home.ts'
import { scratchDirectory } from '../../system/disposable.ts'
import { ImageCollector } from './build-images.ts'
import { requireKeptPaths } from './build-mounts.ts'
import { buildPart, valuesIn } from './build-parts.ts'
import { warningAbout } from './build-warnings.ts'
import { helmPrograms } from './helm-programs.ts'
import { type Build, cannotBuild } from './build-context.ts'

export interface BuildOptions extends Omit<Build, 'scratch' | 'store'> {
  readonly file: AppFile
  readonly version: string
  readonly kubeVersion: string
  /** Paths of Helm programs; may be empty. */
  readonly helm: readonly string[]
  /** Where the site that the release is for has disks or scratch space, if that is known. */
  readonly mounts?: readonly string[] | undefined
}

/** A release before it has images. */
export interface Draft {
  readonly index: AppIndex
  readonly images: readonly ImageFile[]
}

/** Renders an application, and returns the images that a build would take. Throws ERR_APP_BUILD, ERR_APP_HELM. */
export function listImages(options: BuildOptions): Promise<readonly string[]> {
  return withBuild({ ...options, architectures: [] }, async (build) =>
    (await draftOf(options, build)).images.map(({ name }) => name),
  )
}

/** Writes a signed release to a file or a registry, and returns where it is. Also throws ERR_REGISTRY_*. */
export function buildRelease(options: BuildOptions, key: KeyObject, destination: string): Promise<string> {
  if (isInRegistry(destination)) parseDestination(destination)
  return withBuild(options, async (build) => {
    const { store, signal, say, environment } = build
    const draft = await draftOf(options, build)
    requireWithinLimits(draft.index)
    const collector = new ImageCollector(build)
    const images: AppImage[] = []
    for (const image of draft.images) {
      images.push(await collector.add(image))
      const blobs = Math.max(...Object.values(images.at(-1)!.platforms).map((each) => each.blobs.length))
      if (blobs > appLimits.blobsPerImage)
        throw cannotBuild(
          `${image.name} has ${blobs - 1} layers, and the limit is ${appLimits.blobsPerImage - 1}`,
        )
    }
    requireWithinLimits({ ...draft.index, images })
    const signed = signIndex({ ...draft.index, images }, key)
    if (signed.length > chunkBytesMax) throw cannotBuild('its values and its list of layers exceed 2 MiB')
    const release = await readRelease(await store.addMeta(signed), store.read, verifier)
    say(
      `${release.name} ${release.version}: ${counted(images.length, 'image')}, ${megabytes(bytesOf(blobsOf(release)))}, release ${release.id.slice(0, 16)}`,
    )
    if (isInRegistry(destination))
      return pushRelease(destination, release, store.read, { access: dockerAccess(environment), signal, say })
    await mkdir(dirname(destination), { recursive: true })
    await writeStream(destination, streamPack(await packOf(release, store.read), signal))
    return destination
  })
}

/** Works in the cache directory, because /tmp may be in memory. */
async function withBuild<T>(options: BuildOptions, work: (build: Build) => Promise<T>): Promise<T> {
  const cache = cacheHome(options.environment)
  await mkdir(cache, { recursive: true })
  using scratch = scratchDirectory(join(cache, 'app-build-'))
  try {
    return await work({ ...options, scratch: scratch.path, store: await AppStore.open(scratch.path) })
  } catch (error) {
    throw hasCode(error, 'ERR_APP_REFUSED')
      ? cannotBuild(String((error as MusterError).details['detail']))
      : error
  }
}

export async function draftOf(
  { file, version, kubeVersion, helm: given, mounts }: BuildOptions,
  build: Build,
): Promise<Draft> {
  const { store, signal, architectures } = build
  const { name, namespace = name, rollback: rollsBack, adopt: adopts } = file
  const parts: AppPart[] = []
  const helm: Record<string, AppBlob> = {}
  const times = { timeoutSeconds: secondsIn(file.timeout), settleSeconds: secondsIn(file.settle) }
  const index: AppIndex = {
    format: 'muster app 1',
    name,
    version,
    namespace,
    architectures,
    parts,
    images: [],
    helm,
    rollsBack,
    adopts,
    ...times,
  }
  const objects: Rendered[] = []
  const programs = file.parts.length === 0 ? undefined : await helmPrograms(given, build)
  for (const described of file.parts) {
    const program = programs!.own
    const renderer = new HelmProgram({
      run: runProgram,
      program,
      kubeconfig: '',
      release: index,
      pathOf: (blob) => store.pathOf(blob),
      signal,
    })
    const part = await buildPart(described, version, { program, renderer }, build)
    const example = { ...part, values: [...part.values, ...valuesIn(described.example_values, build)] }
    // Before Helm reads them, whose error would name a copy.
    const paths = [...described.values, ...described.example_values]
    const values = (await renderer.readEach(example.values, (at) => paths[at]!))
      .slice(0, part.values.length)
      .flat()
    const own = [...(await renderer.template(example, '', kubeVersion))]
    // A chart may have a migration only in an upgrade. Some refuse one unless they can look up their passwords.
    if (described.chart !== undefined)
      own.push(...(await renderer.template(example, '', kubeVersion, true).catch(() => [])))
    objects.push(...own.filter((each) => part.isTested || !isTest(each)))
    parts.push(part)
    for (const warning of new Set(own.flatMap((each) => warningAbout(each, described, values) ?? [])))
      build.say(`warning: ${warning}`)
  }
  if (mounts) requireKeptPaths(objects, mounts)
  const images = imagesOf(file, objects, build).map((image) => ({
    uncompressed: isOwnImage(image.name, index),
    ...image,
  }))
  if (images.length > appLimits.images)
    throw cannotBuild(
      `it has ${images.length} images, and a release holds at most ${appLimits.images}. Split the application`,
    )
  for (const [architecture, path] of programs?.linux ?? [])
    helm[architecture] = await store.addBlob(createReadStream(path, { highWaterMark: 4 * 2 ** 20 }))
  return { index, images }
}

/** An image that is named or tagged after the application is expected to change with every release. */
function isOwnImage(image: string, { name, version }: AppIndex): boolean {
  return (
    new RegExp(`/(.*[/_-])?${name}([/_-]|$)`).test(repositoryOf(image)) ||
    [version, `v${version}`].includes(tagOf(image))
  )
}

/** An entry without a tag describes every tag of its repository that a pod uses. */
function imagesOf(file: AppFile, objects: readonly Rendered[], { say }: Build): readonly ImageFile[] {
  const found = objects.flatMap(containersOf).map(({ image }) => image)
  const images = new Map<string, ImageFile>(found.map((name) => [name, { name }]))
  for (const entry of file.images.map((each) => (typeof each === 'string' ? { name: each } : each))) {
    const full = qualified(entry.name)
    const used =
      repositoryOf(entry.name) === entry.name
        ? found.filter((name) => repositoryOf(name) === repositoryOf(full))
        : []
    for (const name of used.length > 0 ? used : [full]) images.set(name, { ...entry, name })
  }
  for (const name of new Set(objects.flatMap(likelyImages)))
    if (!images.has(name))
      say(
        `warning: ${name} looks like an image, but no pod names it. If the site needs it, add it under \`images\``,
      )
  return [...images.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1))
}
