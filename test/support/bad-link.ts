import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

export interface LinkFaults {
  /** The first connection is reset before its request reaches the server. */
  readonly resetsFirst?: boolean
  /** A connection breaks each time the bytes of both directions together reach one of these numbers. */
  readonly breaksAt?: readonly number[]
  /** For how long every connection is reset after a break. */
  readonly outageMs?: number
}

/** Carries connections to a port on loopback, with faults. */
export class BadLink {
  bytes = 0
  connections = 0
  /** The breaks that have yet to happen. */
  readonly breaksAt: number[]
  readonly #port: number
  readonly #faults: LinkFaults
  readonly #sockets = new Set<Socket>()
  #downUntil = 0

  constructor(port: number, faults: LinkFaults) {
    this.#port = port
    this.#faults = faults
    this.breaksAt = [...(faults.breaksAt ?? [])]
  }

  /** Takes connections on loopback until the result is disposed of. */
  async listen(): Promise<AsyncDisposable & { readonly host: string }> {
    const server = createServer((socket) => this.carry(socket))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return {
      host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
      [Symbol.asyncDispose]: async () => {
        this.close()
        await server[Symbol.asyncDispose]()
      },
    }
  }

  carry(client: Socket): void {
    this.#sockets.add(client.on('error', () => undefined))
    if ((++this.connections === 1 && this.#faults.resetsFirst) || performance.now() < this.#downUntil)
      return void client.once('data', () => client.resetAndDestroy())
    const server = connect(this.#port, '127.0.0.1').on('error', () => undefined)
    this.#sockets.add(server)
    const pass = (from: Socket, to: Socket): void => {
      from.on('close', () => to.end())
      from.on('data', (data: Buffer) => {
        if (to.writableEnded) return
        const passed = data.subarray(0, (this.breaksAt[0] ?? Infinity) - this.bytes)
        this.bytes += passed.length
        to.write(passed)
        if (this.bytes !== this.breaksAt[0]) return
        // What was counted still arrives.
        to.end()
        from.resetAndDestroy()
        this.breaksAt.shift()
        this.#downUntil = performance.now() + (this.#faults.outageMs ?? 0)
      })
    }
    pass(client, server)
    pass(server, client)
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy()
  }
}
