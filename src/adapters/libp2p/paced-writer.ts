import type { Stream } from '@libp2p/interface'
import { orElse } from '../../core/model/or-else.ts'
import type { ChunkRateLimit } from './chunk-rate-limit.ts'
import { DelayWindow, windowBytesMax } from './delay-window.ts'

/** What `@libp2p/yamux` has beyond `Stream`. It answers data with a window update immediately, in every release of muster. */
interface YamuxStream extends Stream {
  recvWindow: number
  readonly sendWindowCapacity: number
  sendWindowUpdate(): void
  handleWindowUpdate(frame: { readonly header: { readonly length: number } }): void
}

/** Lets the peer's `PacedWriter` decide how much is in flight. Yamux alone allows 256 KiB. */
export function widenWindow(stream: Stream): void {
  const yamux = stream as YamuxStream
  yamux.recvWindow = windowBytesMax
  const update = yamux.sendWindowUpdate.bind(yamux)
  update()
  // Each update is encrypted and sent by itself, so one acknowledges all frames that have arrived together.
  let due: NodeJS.Immediate | undefined
  yamux.sendWindowUpdate = () => {
    due ??= setImmediate(() => {
      due = undefined
      // The connection may be closing, which ends the stream too.
      if (stream.status === 'open') orElse(update, undefined)
    })
  }
}

/**
 * Writes bulk data without building a queue, which would delay gossip on the same connection and etcd on the same link.
 * Yamux's window updates serve as acknowledgements.
 */
export class PacedWriter {
  readonly #stream: YamuxStream
  readonly #rateLimit: ChunkRateLimit
  readonly #silenceMs: number
  readonly #window = new DelayWindow()
  #wake: (() => void) | undefined

  constructor(stream: Stream, rateLimit: ChunkRateLimit, silenceMs: number) {
    const yamux = (this.#stream = stream as YamuxStream)
    this.#rateLimit = rateLimit
    this.#silenceMs = silenceMs
    const handle = yamux.handleWindowUpdate.bind(yamux)
    yamux.handleWindowUpdate = (frame) => {
      handle(frame)
      this.#window.noteAcknowledged(frame.header.length, performance.now())
      this.#wake?.()
    }
    for (const event of ['idle', 'close'] as const) stream.addEventListener(event, () => this.#wake?.())
  }

  /** One call at a time. Throws if the stream ends, or the peer stops reading. */
  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const slice = bytes.subarray(at, at + (this.#allowance() || (await this.#nextAllowance())))
      await this.#rateLimit.take(slice.length)
      this.#window.noteSent(slice.length, performance.now())
      this.#stream.send(slice)
      at += slice.length
    }
  }

  #allowance(): number {
    const { status, writeBufferLength, sendWindowCapacity } = this.#stream
    if (status !== 'open') throw new Error('the stream has ended')
    if (writeBufferLength > 0) return 0
    return Math.min(this.#window.allowance(performance.now()), sendWindowCapacity, this.#rateLimit.burstBytes)
  }

  async #nextAllowance(): Promise<number> {
    const timeout = setTimeout(
      () => this.#stream.abort(new Error('the peer is not reading the response')),
      this.#silenceMs,
    )
    try {
      for (;;) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
        const bytes = this.#allowance()
        if (bytes > 0) return bytes
      }
    } finally {
      clearTimeout(timeout)
    }
  }
}
