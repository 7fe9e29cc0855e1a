import { fieldsOf, parseJson, textOf } from '../../core/model/json.ts'
import { defaultPatience, endpointOf } from './access.ts'
import { type Blob, BlobUpload } from './blob-upload.ts'
import type { RegistryOptions } from './connection.ts'
import { Connection } from './connection.ts'
import type { Descriptor } from './manifest.ts'
import { digestOf, mediaTypes } from './manifest.ts'
import type { RegistryReference } from './reference.ts'
import type { FetchedManifest } from './repository.ts'
import { fetchManifest } from './repository.ts'

export type { Blob } from './blob-upload.ts'

/** A registry is silent while it moves a large upload into its storage. */
const commitMsMax = 300_000

export function blobOf(mediaType: string, bytes: Uint8Array): Blob {
  return { mediaType, digest: digestOf(bytes), size: bytes.byteLength, open: () => [bytes] }
}

/** Pushes to a repository, never to a mirror. Everything throws ERR_REGISTRY_*. */
export class Uploader {
  readonly #connection: Connection

  constructor(reference: RegistryReference, { access, ...options }: RegistryOptions) {
    const patience = access.patience ?? { ...defaultPatience, silenceMs: commitMsMax }
    this.#connection = new Connection(endpointOf(reference), 'pull,push', {
      ...options,
      access: { ...access, patience },
    })
  }

  /** Uploads a blob, unless the repository has it. */
  async putBlob({ open, ...descriptor }: Blob): Promise<Descriptor> {
    await new BlobUpload(this.#connection, { open, ...descriptor }).run()
    return descriptor
  }

  /** Stores a manifest or an index under a tag, or else under its digest. */
  putManifest(content: { readonly mediaType: string }, tag?: string): Promise<Descriptor> {
    return this.#putManifest(blobOf(content.mediaType, Buffer.from(JSON.stringify(content))), tag)
  }

  /** Gives a manifest of this repository another tag. It keeps its bytes, and so its digest and its signatures. */
  tagManifest({ bytes, content }: FetchedManifest, tag: string): Promise<Descriptor> {
    const implied = 'layers' in content ? mediaTypes.manifest : mediaTypes.index
    return this.#putManifest(blobOf(textOf(fieldsOf(parseJson(bytes))['mediaType']) ?? implied, bytes), tag)
  }

  async #putManifest({ open, ...descriptor }: Blob, tag: string | undefined): Promise<Descriptor> {
    const { digest, mediaType, size } = descriptor
    await this.#connection.retrying(() =>
      this.#connection.write(`manifests/${tag ?? digest}`, {
        method: 'PUT',
        headers: { 'content-type': mediaType },
        body: { bytes: size, open },
      }),
    )
    return descriptor
  }

  /** Undefined if there is no such tag. */
  manifest(tag: string): Promise<FetchedManifest | undefined> {
    return fetchManifest(this.#connection, tag)
  }

  close(): Promise<void> {
    return this.#connection.close()
  }
}
