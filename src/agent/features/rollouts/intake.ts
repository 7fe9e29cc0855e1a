import type { ServerResponse } from 'node:http'
import type { OpenPublished, PublishedImage } from '../../../components/registry.ts'
import type { Hash } from '../../../core/model/ids.ts'
import type { Installations, PrepareWork } from '../../../core/ports.ts'
import { MusterError, usage } from '../../../errors/index.ts'
import type {
  ChunkUpload,
  RegistryImageResource,
  ReleaseEvent,
  ReleasesRequest,
} from '../../../api/resources.ts'
import { apiVersion } from '../../../api/resources.ts'
import { noteBulkBytes } from '../../../system/bulk-heap.ts'
import { sha256 } from '../../../system/sha256.ts'
import type { Time } from '../../../system/time.ts'
import { joinInTransit } from '../../../system/transit-buffers.ts'
import { streamLines } from '../../api/respond.ts'

type Send = (event: ReleaseEvent) => void
type ChunkRequest = PromiseWithResolvers<Uint8Array>

/**
 * Receives a release from an operator or a registry, so that peers can download it from this node. The node asks only for the chunks that
 * it is missing: those of its running image, and those that an interrupted upload wrote, are not sent again.
 */
export class Intake {
  readonly #installations: Pick<Installations, 'prepare'>
  readonly #requested = new Map<Hash, ChunkRequest>()
  readonly #open: OpenPublished
  /** Of the upload that is under way. */
  #progress: { readonly kind: 'Progress'; share: number } | undefined

  constructor(installations: Pick<Installations, 'prepare'>, open: OpenPublished) {
    this.#installations = installations
    this.#open = open
  }

  /** Describes an image in a registry. Throws what `OpenPublished` throws. */
  async lookUp(name: string): Promise<RegistryImageResource> {
    const published = await this.#open(name)
    await published.close()
    const { pinned: reference, image: release, architecture, rootBytes, key } = published
    return { apiVersion, kind: 'RegistryImage', reference, release, architecture, rootBytes, key }
  }

  /** Stages and verifies releases, and responds with one event per line. Stops when the connection closes. */
  receive(request: ReleasesRequest, response: ServerResponse, time: Time): Promise<void> {
    return this.receiveWith(response, time, (work) => this.#stage(request, work))
  }

  /** The same for any work that needs chunks of the client. */
  async receiveWith(
    response: ServerResponse,
    time: Time,
    stage: (work: PrepareWork) => Promise<void>,
  ): Promise<void> {
    if (this.#progress !== undefined)
      throw new MusterError('ERR_ORDER_REFUSED', { detail: 'this node is already receiving another upload' })
    const progress = (this.#progress = { kind: 'Progress', share: 0 })
    const run = async (send: Send, signal: AbortSignal): Promise<void> => {
      signal.addEventListener('abort', () => {
        for (const { reject } of this.#requested.values()) reject(signal.reason)
      })
      const onProgress = (done: number): void => {
        const hasAdvanced = Math.floor(done * 100) > Math.floor(progress.share * 100)
        progress.share = done
        if (hasAdvanced) send(progress)
      }
      try {
        await stage({ signal, fetch: (chunk) => this.#requestChunk(chunk, signal, send), onProgress })
        send({ kind: 'Done' })
      } finally {
        this.#requested.clear()
        this.#progress = undefined
      }
    }
    await streamLines(response, time, run, () => progress)
  }

  async #stage({ source, ...releases }: ReleasesRequest, work: PrepareWork): Promise<void> {
    let published: PublishedImage | undefined
    // The process that writes the image passes on only the text of an error.
    let pullError: unknown
    const pull = async (from: PublishedImage, chunk: Hash): Promise<Uint8Array> => {
      const bytes = await from.read(chunk).catch((error: unknown) => {
        throw (pullError ??= error)
      })
      if (bytes === undefined) throw (pullError ??= damagedChunk(chunk, 'the image in the registry lacks it'))
      noteBulkBytes(bytes.byteLength)
      return bytes
    }
    try {
      if (source !== undefined) published = await this.#open(source)
      await this.#installations.prepare(releases, {
        ...work,
        fetch: (chunk) => (published ? pull(published, chunk) : work.fetch(chunk)),
      })
    } catch (error) {
      throw pullError ?? error
    } finally {
      await published?.close()
    }
  }

  /** Accepts a chunk that this node has asked for. Throws ERR_IMAGE_DAMAGED, ERR_USAGE. */
  acceptChunk({ piece: chunk, bytes }: ChunkUpload): void {
    const request = this.#requested.get(chunk)
    if (request === undefined) throw usage(`chunk ${chunk} was not requested`)
    if (sha256(bytes) !== chunk) throw damagedChunk(chunk, 'its digest does not match')
    this.#requested.delete(chunk)
    noteBulkBytes(bytes.byteLength)
    request.resolve(joinInTransit([bytes]))
  }

  #requestChunk(chunk: Hash, signal: AbortSignal, send: Send): Promise<Uint8Array> {
    signal.throwIfAborted()
    const known = this.#requested.get(chunk)
    if (known !== undefined) return known.promise.then((bytes) => Buffer.from(bytes))
    const request: ChunkRequest = Promise.withResolvers()
    this.#requested.set(chunk, request)
    send({ kind: 'Want', piece: chunk })
    return request.promise
  }
}

/** ERR_IMAGE_DAMAGED for a chunk. */
export function damagedChunk(chunk: Hash, detail: string): MusterError {
  return new MusterError('ERR_IMAGE_DAMAGED', { file: `Chunk ${chunk.slice(0, 12)}`, detail })
}
