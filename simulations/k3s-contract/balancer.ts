import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { Server, Socket } from 'node:net'
import { log, loopback, read, scaled, writeJson } from './process.ts'

/** The port of the agent's load balancer. */
export const balancerPort = 6_444
const connectMs = 2_000

/**
 * The load balancer of the agent (k3s pkg/agent/loadbalancer): whatever connects to it reaches a server that answers. It
 * knows all servers, and keeps them after a restart if `server:` is the same.
 */
export class Balancer {
  readonly #path: string
  readonly #default: string
  #addresses: readonly string[]
  /** The server of each open connection. */
  readonly #open = new Map<Socket, string>()

  constructor(path: string, server: string) {
    this.#path = path
    this.#default = server
    const saved = JSON.parse(read(path) ?? '{}') as {
      readonly ServerURL?: string
      readonly ServerAddresses?: readonly string[]
    }
    const known = saved.ServerURL === server ? (saved.ServerAddresses ?? []) : []
    this.#addresses = [...new Set([new URL(server).host, ...known])]
  }

  /** Keeps the servers that the cluster names, and those in use first. */
  learn(addresses: readonly string[]): void {
    const known = this.#addresses.filter((address) => addresses.includes(address))
    const next = [...new Set([...known, ...addresses])]
    if (addresses.length === 0 || next.join() === this.#addresses.join()) return
    this.#addresses = next
    writeJson(this.#path, { ServerURL: this.#default, ServerAddresses: next })
  }

  listen(): Server {
    const proxy = createServer({ noDelay: true }, (client) => {
      client.on('error', () => client.destroy())
      void this.#reach().then((upstream) => {
        if (upstream === undefined) {
          client.destroy()
          return
        }
        upstream.on('error', () => upstream.destroy()).on('close', () => client.destroy())
        client.on('close', () => upstream.destroy())
        client.pipe(upstream).pipe(client)
      })
    })
    proxy.on('error', (error) => log('error', `load balancer: ${error.message}`))
    return proxy.listen({ host: loopback, port: balancerPort })
  }

  /** Connects to the first server that accepts. One that does not goes to the end of the list, and loses its connections. */
  async #reach(): Promise<Socket | undefined> {
    for (const address of this.#addresses) {
      const { hostname, port } = new URL(`https://${address}`)
      const socket = connect({ host: hostname.replaceAll(/[[\]]/g, ''), port: Number(port || 443) })
      const late = setTimeout(() => socket.destroy(new Error('timed out')), scaled(connectMs, connectMs))
      try {
        await once(socket, 'connect')
        this.#open.set(socket, address)
        return socket.setNoDelay().on('close', () => this.#open.delete(socket))
      } catch {
        for (const [other, server] of this.#open) if (server === address) other.destroy()
        this.#addresses = [...this.#addresses.filter((each) => each !== address), address]
      } finally {
        clearTimeout(late)
      }
    }
    return undefined
  }
}
