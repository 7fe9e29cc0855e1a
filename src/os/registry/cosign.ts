import type { KeyObject } from 'node:crypto'
import { sign } from 'node:crypto'
import { mediaTypes } from './manifest.ts'
import type { RegistryReference } from './reference.ts'
import type { Uploader } from './uploader.ts'
import { blobOf } from './uploader.ts'

// cosign's signatures under the tag `sha256-DIGEST.sig`, which needs no referrers API. They are for other tools: machines
// trust only the signatures in the image.

const signatureAnnotation = 'dev.cosignproject.cosign/signature'

/** Adds a signature of the manifest with this digest to those that it has. */
export async function pushCosignSignature(
  uploader: Uploader,
  { registry, repository }: RegistryReference,
  digest: string,
  key: KeyObject,
): Promise<void> {
  const critical = {
    identity: { 'docker-reference': `${registry}/${repository}` },
    image: { 'docker-manifest-digest': digest },
    type: 'cosign container image signature',
  }
  const payload = Buffer.from(JSON.stringify({ critical, optional: null }))
  const signature = sign(null, payload, key).toString('base64')
  const tag = `${digest.replace(':', '-')}.sig`
  const present = (await uploader.manifest(tag))?.content
  const others = present !== undefined && 'layers' in present ? present.layers : []
  if (others.some(({ annotations }) => annotations?.[signatureAnnotation] === signature)) return
  const own = await uploader.putBlob(blobOf('application/vnd.dev.cosign.simplesigning.v1+json', payload))
  const layers = [...others, { ...own, annotations: { [signatureAnnotation]: signature } }]
  const rootfs = { type: 'layers', diff_ids: layers.map((layer) => layer.digest) }
  const settings = Buffer.from(JSON.stringify({ architecture: '', os: '', config: {}, rootfs }))
  const config = await uploader.putBlob(blobOf('application/vnd.oci.image.config.v1+json', settings))
  const manifest = { schemaVersion: 2, mediaType: mediaTypes.manifest, config, layers }
  await uploader.putManifest(manifest, tag)
}
