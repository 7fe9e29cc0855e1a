import { clippedWord } from '../../api/report-limits.ts'
import { openPublishedPack } from '../../apps/registry.ts'
import { readRelease } from '../../apps/release.ts'
import { releaseIn } from '../../apps/request.ts'
import { verifier } from '../../components/app-tools.ts'
import { MusterError } from '../../errors/index.ts'
import { decodeRelease } from '../../os/install/published-image.ts'
import { manifestBytesMax } from '../../os/model/manifest.ts'
import { extraFiles } from '../../os/registry/artifact.ts'
import type { RegistryOptions } from '../../os/registry/connection.ts'
import { openRegistrySource } from '../../os/registry/image-source.ts'
import { type RegistryReference, referenceText } from '../../os/registry/reference.ts'
import type { FetchedManifest } from '../../os/registry/repository.ts'
import { closing } from '../../system/disposable.ts'

/** A release in a registry, in the terms of a status. Each site checks for itself who has signed it. */
export interface Candidate {
  /** Empty for the OS. */
  readonly application: string
  readonly version: string
  /** An image has one for each architecture. */
  readonly builds: readonly { readonly id: string; readonly architecture: string }[]
}

export function titleOf({ application, version }: Pick<Candidate, 'application' | 'version'>): string {
  return `${application || 'image'} ${version}`
}

/** Reads only by digest, so the tag may move meanwhile. Throws ERR_REGISTRY_*, ERR_IMAGE_*, ERR_APP_RELEASE. */
export async function readCandidate(
  channel: RegistryReference,
  { digest, content }: FetchedManifest,
  options: RegistryOptions,
): Promise<Candidate> {
  const reference = referenceText({ ...channel, digest })
  if ('layers' in content) {
    await using pack = (await openPublishedPack(reference, options))!
    const { id, name, version } = await readRelease(
      pack.head.apps.map(releaseIn)[0] ?? '',
      pack.read,
      verifier,
    )
    return { application: name, version: clippedWord(version), builds: [{ id, architecture: '' }] }
  }
  const builds = []
  for (const { digest: own, platform } of content.manifests) {
    // The digest names one manifest, so the architecture selects nothing.
    await using source = closing(
      await openRegistrySource(referenceText({ ...channel, digest: own }), 'x86_64', options),
    )
    const { image } = decodeRelease(await source.read(extraFiles.release, manifestBytesMax))
    builds.push({ ...image, architecture: clippedWord(platform?.architecture ?? '') })
  }
  if (builds[0] === undefined)
    throw new MusterError('ERR_REGISTRY_KIND', {
      reference,
      wanted: 'a muster image',
      detail: 'its index is empty',
    })
  return { application: '', version: clippedWord(builds[0].version), builds }
}
