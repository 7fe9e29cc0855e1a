import type { Release } from '../../core/model/rollout.ts'
import type { PrepareWork } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { imageFiles } from '../model/layout.ts'
import type { VerifySignature } from '../model/manifest.ts'
import { startsNext } from '../model/slots.ts'
import type { ImageSource } from '../ports.ts'
import type { ChunkStore } from '../releases/chunk-store.ts'
import type { InstalledComponents } from './inspect.ts'
import { inspectMachine } from './inspect.ts'
import { type OpenImage, openImage } from './open-image.ts'
import type { PrepareInit } from './prepare-image.ts'
import { stepsToPrepare } from './prepare-image.ts'
import { checkLength } from './stages.ts'

/** What `writeRelease` needs to know. */
export interface WriteReleaseInit extends Omit<PrepareInit, 'force'> {
  readonly chunks: Pick<ChunkStore, 'open'>
  readonly verify: VerifySignature
}

/**
 * Writes an image that a rollout brings beside the running one, and checks it as `muster upgrade` does. Resumes where an
 * interrupted download stopped: chunks that are on the disk are not fetched again. Throws if this node cannot use it.
 */
export async function writeRelease(
  components: InstalledComponents,
  release: Release,
  { fetch, onProgress, signal }: PrepareWork,
  { chunks, verify, ...init }: WriteReleaseInit,
): Promise<void> {
  await using source = closing(await chunks.open(release, { fetch, signal }))
  const image = await openImage(source, verify)
  const { imageId, files } = image.manifest
  if (imageId !== release.id)
    throw new MusterError('ERR_IMAGE_DAMAGED', {
      file: imageFiles.manifest,
      detail: `it describes image ${imageId}, but the rollout is for ${release.id}`,
    })
  // The slot is written and read back.
  const total = 2 * files[imageFiles.root].bytes + files[imageFiles.installed].bytes
  let moved = 0
  const { verdict, steps } = await stepsToPrepare(
    { ...components, image: withUncheckedRoot(image, source) },
    { ...init, force: false },
    (bytes) => onProgress((moved += bytes) / total),
  )
  if (verdict.kind === 'present') await requireNext(components, init.boot, image.manifest)
  for (const step of steps) {
    signal.throwIfAborted()
    await step.run()
  }
}

/** Each chunk has been checked, and the slot is compared with the manifest when it is read back. A third hash adds nothing. */
function withUncheckedRoot(image: OpenImage, source: ImageSource): OpenImage {
  const open: OpenImage['open'] = (file) =>
    file === imageFiles.root
      ? checkLength(file, image.manifest.files[file].bytes)(source.open(file))
      : image.open(file)
  return { ...image, open }
}

/** An older image may be here, too, but the loader would not start it. */
async function requireNext(
  components: InstalledComponents,
  boot: PrepareInit['boot'],
  { imageId, version }: { readonly imageId: string; readonly version: string },
): Promise<void> {
  const { state } = await inspectMachine(components, boot)
  if (boot?.imageId === imageId || startsNext(state, imageId)) return
  const detail = `version ${version} is in the other slot, but the boot loader would boot a newer one`
  throw new MusterError('ERR_IMAGE_NOT_NEWER', { detail })
}
