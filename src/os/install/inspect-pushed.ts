import { MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { imageFiles } from '../model/layout.ts'
import type { ImageManifest } from '../model/manifest.ts'
import { manifestBytesMax, manifestFiles, parseManifest } from '../model/manifest.ts'
import { readUki, ukiHeadBytes } from '../model/uki.ts'
import { collect } from '../releases/offer.ts'
import type { RegistryUser } from './registries.ts'
import { openInRegistry } from './registries.ts'

/** What `muster image inspect` shows of an image in a registry. */
export interface PushedImageFacts {
  /** Its reference with the digest. */
  readonly path: string
  readonly form: 'registry'
  readonly manifest: ImageManifest
  readonly faults: readonly string[]
  readonly configured: false
}

/** Compares an image in a registry with its manifest, without downloading it. Throws ERR_IMAGE_UNKNOWN, ERR_REGISTRY_*. */
export async function inspectPushed(reference: string, user: RegistryUser): Promise<PushedImageFacts> {
  await using source = closing(await openInRegistry(reference, { ...user, takesAnyArchitecture: true }))
  const parsed = parseManifest((await source.read(imageFiles.manifest, manifestBytesMax))!)
  if (!parsed.ok)
    throw new MusterError('ERR_IMAGE_UNKNOWN', {
      path: reference,
      detail: `its manifest: ${parsed.detail}`,
    })
  const { manifest } = parsed
  const faults = manifestFiles
    .filter((name) => source.digestOf(name) !== `sha256:${manifest.files[name].sha256}`)
    .map((name) => `${name} is missing or differs from the manifest`)
  for (const name of faults.length === 0 ? [imageFiles.installed, imageFiles.recovery] : []) {
    const head = await collect(source.open(name, { offset: 0, bytes: ukiHeadBytes }))
    if (readUki(head)?.imageId !== manifest.imageId) faults.push(`${name} boots another image`)
  }
  return { path: source.pinned, form: 'registry', manifest, faults, configured: false }
}
