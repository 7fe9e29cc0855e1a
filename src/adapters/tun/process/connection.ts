import type { Duplex } from 'node:stream'
import { MusterError } from '../../../errors/index.ts'
import type { PlaneEvent } from '../data-plane.ts'
import { messagesOf, type Reply, type Report, type Request, send } from './protocol.ts'

const checkMs = 2_000
/** A forwarder hangs if a request waits through so many checks. They are counted, because the whole machine may pause. */
const checksMax = 8
/** systemd keeps a connection waiting for a forwarder that cannot start. An emulated machine needs some of this time. */
const checksUntilClose = 30

/** The agent's connection to one forwarder. */
export class Connection {
  readonly closed: Promise<void>
  readonly #stream: Duplex
  readonly #waiting: ((reply: Reply) => void)[] = []

  constructor(stream: Duplex, onEvent: (event: PlaneEvent) => void, onHang: () => void) {
    this.#stream = stream
    this.closed = this.#read(onEvent, onHang)
  }

  /** Throws the forwarder's error, or ERR_FORWARDER if the connection ends. */
  async call(request: Request): Promise<Reply> {
    send(this.#stream, request)
    const reply = this.#stream.destroyed
      ? ended
      : await new Promise<Reply>((resolve) => this.#waiting.push(resolve))
    if (reply.error !== undefined) throw new MusterError(reply.error.code, reply.error.details)
    return reply
  }

  close(): void {
    this.#stream.destroy()
  }

  async #read(onEvent: (event: PlaneEvent) => void, onHang: () => void): Promise<void> {
    let checks = 0
    const timer = setInterval(() => {
      if (this.#waiting.length > 0 && ++checks % checksMax === 0) onHang()
      if (checks >= checksUntilClose) this.close()
    }, checkMs)
    try {
      for await (const report of messagesOf<Report>(this.#stream)) {
        checks = 0
        if (report.kind === 'reply') this.#waiting.shift()?.(report)
        else onEvent(report)
      }
    } catch {
      // The forwarder was killed, or this end was closed.
    }
    clearInterval(timer)
    this.close()
    for (const resolve of this.#waiting.splice(0)) resolve(ended)
  }
}

const ended: Reply = {
  kind: 'reply',
  error: { code: 'ERR_FORWARDER', details: { detail: 'it has exited, or does not answer' } },
}
