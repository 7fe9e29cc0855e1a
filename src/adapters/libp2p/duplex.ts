// Adapters between libp2p's streams and Node's. Both pass back-pressure on, which libp2p's own `pipe` does not.
import { Duplex } from 'node:stream'
import { callbackify } from 'node:util'
import type { MultiaddrConnection, Stream } from '@libp2p/interface'
import { AbstractMultiaddrConnection } from '@libp2p/utils'
import type { AbstractMultiaddrConnectionInit, SendResult } from '@libp2p/utils'

/** How long the other end may take to close its side too. */
const lingerMs = 5_000

/** A libp2p stream as a Node stream. Its errors need no listener: `close` always follows. */
export function duplexOf(stream: Stream): Duplex {
  let isFull = false
  const duplex = new Duplex({
    read: () => {
      isFull = false
      if (stream.readStatus === 'paused') stream.resume()
    },
    write: (chunk: Buffer, _encoding, done) => {
      try {
        stream.send(chunk)
      } catch (error) {
        return done(error as Error)
      }
      if (stream.writeBufferLength === 0) done()
      // libp2p is still in its send loop when it reports this.
      else stream.addEventListener('idle', () => queueMicrotask(done), { once: true })
    },
    final: callbackify(() => stream.close()),
    destroy: (error, done) => {
      stream.abort(error ?? new Error('the stream was closed'))
      done(error)
    },
  })
  stream.addEventListener('message', ({ data }) => {
    isFull = !duplex.push(data.subarray())
    // Deferred: Yamux undoes a pause that happens while it resumes.
    if (isFull) queueMicrotask(() => isFull && stream.readStatus === 'readable' && stream.pause())
  })
  if (stream.readableEnded) duplex.push(null)
  else stream.addEventListener('end', () => stream.status !== 'aborted' && duplex.push(null))
  const onClose = (error: Error | undefined): void => {
    if (error !== undefined || duplex.readableEnded) duplex.destroy(error)
    else duplex.once('end', () => duplex.destroy())
  }
  if (stream.timeline.close !== undefined) onClose(undefined)
  else stream.addEventListener('close', ({ error }) => onClose(error))
  return duplex.on('error', () => undefined)
}

/** A Node stream as a raw connection, for libp2p to encrypt and multiplex. */
export function connectionOf(duplex: Duplex, init: AbstractMultiaddrConnectionInit): MultiaddrConnection {
  return new DuplexConnection(duplex, init)
}

class DuplexConnection extends AbstractMultiaddrConnection {
  readonly #duplex: Duplex

  constructor(duplex: Duplex, init: AbstractMultiaddrConnectionInit) {
    super(init)
    this.#duplex = duplex
    duplex.on('data', (chunk: Buffer) => this.onData(chunk))
    duplex.on('drain', () => this.safeDispatchEvent('drain'))
    duplex.on('error', (error) => this.abort(error))
    duplex.on('close', () => this.onTransportClosed())
    duplex.on('end', () => {
      this.onTransportClosed()
      void this.sendClose()
    })
  }

  sendData(data: Parameters<AbstractMultiaddrConnection['sendData']>[0]): SendResult {
    return { sentBytes: data.byteLength, canSendMore: this.#duplex.write(data.subarray()) }
  }

  async sendClose(): Promise<void> {
    this.#duplex.end()
    setTimeout(() => this.#duplex.destroy(), lingerMs).unref()
  }

  sendReset(): void {
    this.#duplex.destroy()
  }

  sendPause(): void {
    this.#duplex.pause()
  }

  sendResume(): void {
    this.#duplex.resume()
  }
}
