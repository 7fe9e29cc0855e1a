import { createHash } from 'node:crypto'
import type { ServerResponse } from 'node:http'
import type { OpenPublished, PublishedImage } from '../../../components/registry.ts'
import type { Hash } from '../../../core/model/ids.ts'
import type { Installations } from '../../../core/ports.ts'
import { MusterError } from '../../../errors/index.ts'
import type {
  ChunkUpload,
  RegistryImageResource,
  ReleaseEvent,
  ReleasesRequest,
} from '../../../api/resources.ts'
import { apiVersion } from '../../../api/resources.ts'

/** Progress is repeated this often, so that the uploader knows that the node is alive. */
const heartbeatMs = 5_000

type ChunkRequest = PromiseWithResolvers<Uint8Array>

/**
 * Receives a release from an operator or a registry, so that peers can download it from this node. The node asks only for the chunks that
 * it is missing: those of its running image, and those that an interrupted upload wrote, are not sent again.
 */
export class Intake {
  readonly #installations: Pick<Installations, 'prepare'>
  readonly #requested = new Map<Hash, ChunkRequest>()
  readonly #open: OpenPublished
  #isBusy = false

  /** @param open left out if this node does not run a muster image */
  constructor(
    installations: Pick<Installations, 'prepare'>,
    open: OpenPublished = () => Promise.reject(new MusterError('ERR_SITE_ENTRY')),
  ) {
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
  async receive(
    { source, ...releases }: ReleasesRequest,
    response: ServerResponse,
    failed: (error: unknown) => ReleaseEvent,
  ): Promise<void> {
    if (this.#isBusy)
      throw new MusterError('ERR_ORDER_REFUSED', { detail: 'this node is already receiving another upload' })
    this.#isBusy = true
    const ending = new AbortController()
    response.on('close', () => ending.abort(new Error('the uploader disconnected')))
    response.writeHead(200, { 'content-type': 'application/x-ndjson' })
    let share = 0
    const send = (event: ReleaseEvent): void => {
      if (!response.destroyed) response.write(`${JSON.stringify(event)}\n`)
    }
    const sendProgress = (): void => send({ kind: 'Progress', share })
    const heartbeat = setInterval(sendProgress, heartbeatMs)
    const { signal } = ending
    signal.addEventListener('abort', () => {
      for (const { reject } of this.#requested.values()) reject(signal.reason)
    })
    let published: PublishedImage | undefined
    // The process that writes the image passes on only the text of an error.
    let pullError: unknown
    const pull = async (from: PublishedImage, piece: Hash): Promise<Uint8Array> => {
      const bytes = await from.read(piece).catch((error: unknown) => {
        throw (pullError ??= error)
      })
      if (bytes === undefined) throw (pullError ??= damagedChunk(piece, 'the image in the registry lacks it'))
      return bytes
    }
    try {
      if (source !== undefined) published = await this.#open(source)
      await this.#installations.prepare(releases, {
        signal,
        fetch: (piece) => (published ? pull(published, piece) : this.#requestChunk(piece, signal, send)),
        onProgress: (done) => {
          const hasAdvanced = Math.floor(done * 100) > Math.floor(share * 100)
          share = done
          if (hasAdvanced) sendProgress()
        },
      })
      send({ kind: 'Done' })
    } catch (error) {
      send(failed(pullError ?? error))
    } finally {
      await published?.close()
      clearInterval(heartbeat)
      this.#requested.clear()
      this.#isBusy = false
      response.end()
    }
  }

  /** Accepts a chunk that this node has asked for. Throws ERR_IMAGE_DAMAGED, ERR_USAGE. */
  acceptChunk({ piece, bytes }: ChunkUpload): void {
    const request = this.#requested.get(piece)
    if (request === undefined)
      throw new MusterError('ERR_USAGE', { detail: `chunk ${piece} was not requested` })
    if (createHash('sha256').update(bytes).digest('hex') !== piece)
      throw damagedChunk(piece, 'its digest does not match')
    this.#requested.delete(piece)
    request.resolve(bytes)
  }

  #requestChunk(piece: Hash, signal: AbortSignal, send: (event: ReleaseEvent) => void): Promise<Uint8Array> {
    signal.throwIfAborted()
    const known = this.#requested.get(piece)
    if (known !== undefined) return known.promise
    const request: ChunkRequest = Promise.withResolvers()
    this.#requested.set(piece, request)
    send({ kind: 'Want', piece })
    return request.promise
  }
}

/** ERR_IMAGE_DAMAGED for a chunk. */
export function damagedChunk(piece: Hash, detail: string): MusterError {
  return new MusterError('ERR_IMAGE_DAMAGED', { file: `Chunk ${piece.slice(0, 12)}`, detail })
}
