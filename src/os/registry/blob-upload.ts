import { hasCode, MusterError } from '../../errors/index.ts'
import { inParts } from '../../system/in-parts.ts'
import { Refusal } from '../../system/refusal.ts'
import type { Connection } from './connection.ts'
import type { Descriptor } from './manifest.ts'
import type { HttpResponse } from './transport.ts'

/** The content of a blob. */
export interface Blob extends Descriptor {
  readonly open: () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/** GHCR takes no larger chunk. */
const chunkBytesUsual = 4 * 2 ** 20

/** A chunk is in memory, whatever a registry asks for. */
const chunkBytesMax = 256 * 2 ** 20

const binary = { 'content-type': 'application/octet-stream' }

/**
 * The upload of one blob. It tries a single request first, which is fastest and which every registry takes. If that fails, it
 * sends chunks: they resume after a break, and stay below limits on a request's time and size.
 */
export class BlobUpload {
  readonly #connection: Connection
  readonly #blob: Blob
  #mode: 'whole' | 'chunks' | 'whole-again' = 'whole'
  /** Where the next request of the upload goes; undefined before the registry has begun one. */
  #location: URL | undefined
  /** The most bytes that any attempt has stored, and the failures since. */
  #record = { bytes: 0, failures: 0 }

  constructor(connection: Connection, blob: Blob) {
    this.#connection = connection
    this.#blob = blob
  }

  /** Does nothing if the repository has the blob. Throws ERR_REGISTRY_*. */
  async run(): Promise<void> {
    for (;;) {
      try {
        return await this.#attempt()
      } catch (error) {
        if (!this.#changesMode(error)) await this.#pauseAfter(error)
      }
    }
  }

  async #attempt(): Promise<void> {
    const { digest, size, open } = this.#blob
    const known = await this.#connection.request(`blobs/${digest}`, { method: 'HEAD' })
    known.message.resume()
    if (known.status !== 404) return
    const begun = await this.#connection.write('blobs/uploads/', { method: 'POST' })
    this.#follow(begun)
    if (this.#mode === 'chunks') {
      const askedBytes = Number(begun.message.headers['oci-chunk-min-length']) || 0
      let offset = 0
      for await (const chunk of inParts(
        open(),
        Math.min(chunkBytesMax, Math.max(chunkBytesUsual, askedBytes)),
      )) {
        await this.#sendChunk(chunk, offset)
        offset += chunk.byteLength
        if (offset > this.#record.bytes) this.#record = { bytes: offset, failures: 0 }
      }
    }
    const target = new URL(this.#location!)
    target.search += `${target.search === '' ? '' : '&'}digest=${digest}`
    const content = this.#mode !== 'chunks' && { body: { bytes: size, open } }
    await this.#connection.write(target.href, { method: 'PUT', headers: binary, ...content })
  }

  /** The `Range` of a success is ignored, because ECR's is stale. The digest covers the result. */
  async #sendChunk(chunk: Uint8Array, offset: number): Promise<void> {
    const end = offset + chunk.byteLength
    for (let [at, isKnown] = [offset, true]; at < end;) {
      try {
        if (isKnown) {
          const rest = chunk.subarray(at - offset)
          const headers = { ...binary, 'content-range': `${at}-${end - 1}` }
          const body = { bytes: rest.byteLength, open: () => [rest] }
          return this.#follow(
            await this.#connection.write(this.#location!.href, { method: 'PATCH', headers, body }),
          )
        }
        at = await this.#storedBytes(offset, end)
        isKnown = true
        if (at > this.#record.bytes) this.#record = { bytes: at, failures: 0 }
      } catch (error) {
        const { cause } = error as Error
        if (cause instanceof Refusal && cause.status === 404 && offset > 0) throw new LostUpload()
        if (error instanceof MusterError || error instanceof LostUpload) throw error
        isKnown = false
        await this.#pauseAfter(error)
      }
    }
  }

  /** Asks how much of a broken chunk has arrived. */
  async #storedBytes(least: number, most: number): Promise<number> {
    const response = await this.#connection.write(this.#location!.href, {}).catch((error: unknown) => {
      throw error instanceof MusterError ? new LostUpload() : error
    })
    // An empty upload has the range 0-0.
    const last = Number(/0-(-?\d+)/.exec(response.message.headers.range ?? '')?.[1])
    const bytes = last <= 0 ? 0 : last + 1
    if (!(bytes >= least && bytes <= most)) throw new LostUpload()
    this.#follow(response)
    return bytes
  }

  #follow({ url, message }: HttpResponse): void {
    const next = URL.parse(message.headers.location ?? '', url.href)
    if (next === null || ![url.protocol, 'https:'].includes(next.protocol)) {
      const detail = 'it asks for an upload without HTTPS'
      throw new MusterError('ERR_REGISTRY_RESPONSE', { registry: this.#connection.host, detail })
    }
    this.#location = next
  }

  /** Chooses the mode after a failure. Returns whether the new one answers a refusal, and so needs no pause. */
  #changesMode(error: unknown): boolean {
    if (this.#location === undefined || this.#blob.size <= chunkBytesUsual) return false
    const isRefused = hasCode(error, 'ERR_REGISTRY_RESPONSE', 'ERR_REGISTRY_DENIED')
    if (this.#mode === 'whole') {
      // A proxy may limit a request's size, and a token may expire before its end.
      this.#mode = 'chunks'
      return isRefused
    }
    const { cause } = error as Error
    // Some registries take no chunks, or only larger ones.
    if (this.#mode !== 'chunks' || !isRefused || !(cause instanceof Refusal) || cause.status === 429)
      return false
    this.#mode = 'whole-again'
    return true
  }

  #pauseAfter(error: unknown): Promise<void> {
    return this.#connection.pauseAfter(error, this.#record.failures++, this.#location !== undefined)
  }
}

class LostUpload extends Error {
  constructor() {
    super('it cannot resume the upload, which must begin again')
  }
}
