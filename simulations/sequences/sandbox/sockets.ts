import childProcess from 'node:child_process'
import http from 'node:http'
import net from 'node:net'
import { Duplex } from 'node:stream'
import { replace } from './replace.ts'
import { Process } from './time.ts'

/** Who listens, by the path of the socket. */
export const listeners = new Map<string, { process: Process; accept: (connection: Duplex) => void }>()

/** Sees each request of a process before it is sent. May return what to do when its response begins to arrive. */
export const taps = new WeakMap<Process, (method: string) => (() => void) | undefined>()

/** One end of a connection between two processes. */
class End extends Duplex {
  other: End | undefined
  onData: (() => void) | undefined
  readonly #process: Process
  #silence: NodeJS.Timeout | undefined

  constructor(process: Process) {
    super({ allowHalfOpen: false })
    this.#process = process
    process.onKill.add(this.#hangUp)
  }

  setTimeout(ms: number): void {
    clearTimeout(this.#silence)
    if (ms > 0) this.#silence = setTimeout(() => this.emit('timeout'), ms)
  }

  override _read(): void {
    // The other end pushes.
  }

  override _writev(parts: { chunk: Buffer }[], done: () => void): void {
    if (this.#process.isAlive) this.other?.receive(Buffer.concat(parts.map(({ chunk }) => chunk)))
    done()
  }

  override _final(done: () => void): void {
    this.#hangUp()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearTimeout(this.#silence)
    this.#hangUp()
    done(error)
  }

  receive(bytes: Buffer | null): void {
    this.#process.after(1, () => {
      this.onData?.()
      this.#silence?.refresh()
      if (this.#process.isAlive) this.push(bytes)
    })
  }

  readonly #hangUp = (): void => {
    this.#process.onKill.delete(this.#hangUp)
    this.other?.receive(null)
    this.other = undefined
  }
}

function connect({ socketPath = '', method = 'GET' }: http.RequestOptions): Duplex {
  const { current } = Process
  const near = new End(current)
  near.onData = taps.get(current)?.(method)
  const listener = listeners.get(socketPath)
  if (listener?.process.isAlive === true) {
    const far = Object.assign(new End(listener.process), { other: near })
    near.other = far
    listener.process.run(() => listener.accept(far))
  } else near.receive(null)
  return near
}

function forbidden(): never {
  throw new Error('a sequence starts no program and opens no real socket')
}

/** HTTP stays real, but reaches only `listeners`. */
export function virtualiseSockets(): void {
  const { request } = http
  replace(http, {
    request: (options: http.RequestOptions, onResponse: () => void) =>
      request({ ...options, createConnection: () => connect(options) }, onResponse),
  })
  replace(net.Socket.prototype, { connect: forbidden })
  replace(childProcess, { spawn: forbidden, fork: forbidden, execFile: forbidden })
}
