import { createHash } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Hash } from '../../core/model/ids.ts'
import { chunkBytesMax } from '../../core/model/limits.ts'
import type { Installations, Releases } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import type { ReleaseEvent } from '../../api/resources.ts'

/** Longest silence while a release is written. */
const beatMs = 5_000

type Want = PromiseWithResolvers<Uint8Array>

/**
 * Takes a release that a person brings, so that the other machines can get it here. This machine asks for the pieces that
 * it lacks: what it runs already does not travel, and neither does what an interrupted try has written.
 */
export class Intake {
  readonly #installations: Pick<Installations, 'prepare'>
  readonly #wants = new Map<Hash, Want>()
  #isBusy = false

  constructor(installations: Pick<Installations, 'prepare'>) {
    this.#installations = installations
  }

  /** Has releases written and checked, and answers with one event a line. Ends with the connection. */
  async take(
    releases: Releases,
    response: ServerResponse,
    failed: (error: unknown) => ReleaseEvent,
  ): Promise<void> {
    if (this.#isBusy)
      throw new MusterError('ERR_ORDER_REFUSED', { detail: 'this machine receives another release now' })
    this.#isBusy = true
    const ending = new AbortController()
    response.on('close', () => ending.abort(new Error('the one who brought the release has gone')))
    response.writeHead(200, { 'content-type': 'application/x-ndjson' })
    let share = 0
    const tell = (event: ReleaseEvent): void => {
      if (!response.destroyed) response.write(`${JSON.stringify(event)}\n`)
    }
    const tellShare = (): void => tell({ kind: 'Progress', share })
    const beat = setInterval(tellShare, beatMs)
    const { signal } = ending
    signal.addEventListener('abort', () => {
      for (const { reject } of this.#wants.values()) reject(signal.reason)
    })
    try {
      await this.#installations.prepare(releases, {
        signal,
        fetch: (piece) => this.#ask(piece, signal, tell),
        onProgress: (done) => {
          const isNews = Math.floor(done * 100) > Math.floor(share * 100)
          share = done
          if (isNews) tellShare()
        },
      })
      tell({ kind: 'Done' })
    } catch (error) {
      tell(failed(error))
    } finally {
      clearInterval(beat)
      this.#wants.clear()
      this.#isBusy = false
      response.end()
    }
  }

  /** Takes the bytes of a piece that this machine has asked for. Throws ERR_IMAGE_DAMAGED, ERR_USAGE. */
  async give(piece: Hash, request: IncomingMessage): Promise<void> {
    const want = this.#wants.get(piece)
    if (want === undefined)
      throw new MusterError('ERR_USAGE', { detail: `nobody asks for the piece ${piece}` })
    const parts: Buffer[] = []
    let bytes = 0
    for await (const part of request as AsyncIterable<Buffer>) {
      bytes += part.length
      if (bytes > chunkBytesMax) throw damaged(piece, 'it is too long')
      parts.push(part)
    }
    const whole = Buffer.concat(parts)
    if (createHash('sha256').update(whole).digest('hex') !== piece) throw damaged(piece, 'its digest differs')
    this.#wants.delete(piece)
    want.resolve(whole)
  }

  #ask(piece: Hash, signal: AbortSignal, tell: (event: ReleaseEvent) => void): Promise<Uint8Array> {
    signal.throwIfAborted()
    const known = this.#wants.get(piece)
    if (known !== undefined) return known.promise
    const want: Want = Promise.withResolvers()
    this.#wants.set(piece, want)
    tell({ kind: 'Want', piece })
    return want.promise
  }
}

function damaged(piece: Hash, detail: string): MusterError {
  return new MusterError('ERR_IMAGE_DAMAGED', { file: `The piece ${piece.slice(0, 12)}`, detail })
}
