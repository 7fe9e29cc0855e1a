import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf, MusterError } from '../../../errors/index.ts'
import { version } from '../../../version.ts'
import type {
  DataPlane,
  PlaneAddress,
  PlaneEvent,
  PlaneSettings,
  PlaneState,
  Routing,
} from '../data-plane.ts'
import { Connection } from './connection.ts'
import type { Request } from './protocol.ts'

const pollMs = 2_000
/** An agent renews the lease once it has run for so many polls, in which a ban reaches it. */
const pollsBeforeRenewal = 5
/** Its supervisor gets this long to restart it. */
const reconnectMs = 400
/** Connections that may end during a start: a forwarder was about to exit, or has another version. */
const attemptsMax = 4

export interface ForwarderClientInit {
  readonly connect: (signal: AbortSignal) => Promise<Socket>
  /** Ends a forwarder that hangs. */
  readonly kill: () => void
  /** The agent is about to stop, perhaps with the machine: no forwarder is started from then on. */
  readonly ending: AbortSignal
  /** Start with new keys and without peers. */
  readonly isFresh: boolean
  /** The forwarder came back with another key or port, which peers learn only from a restarted agent. */
  readonly onNewAddress: () => void
}

/** The data plane in the forwarder's process, as the agent sees it. `stop` leaves it running. */
export class ForwarderClient implements DataPlane {
  readonly #init: ForwarderClientInit
  readonly #stopping = new AbortController()
  #onEvent: (event: PlaneEvent) => void = () => undefined
  #connection: Connection | undefined
  /** All that this agent has said, for a forwarder that has missed some of it. */
  #routing: Routing = { mapped: null }
  #state: PlaneState = { peers: [], slowdowns: [] }

  constructor(init: ForwarderClientInit) {
    this.#init = init
  }

  async start(settings: PlaneSettings, onEvent: (event: PlaneEvent) => void): Promise<PlaneAddress> {
    this.#onEvent = onEvent
    const address = await this.#open(settings, this.#init.isFresh)
    void this.#keepOpen(settings, address)
    return address
  }

  async update(change: Routing): Promise<void> {
    this.#routing = { ...this.#routing, ...change }
    await this.#refresh({ kind: 'update', change })
  }

  async attach(device: string): Promise<boolean> {
    return (await this.#connection?.call({ kind: 'attach', device }))?.isNew === true
  }

  state(): PlaneState {
    return this.#state
  }

  stop(): void {
    this.#stopping.abort()
    this.#connection?.close()
  }

  async #open(settings: PlaneSettings, isFresh: boolean): Promise<PlaneAddress> {
    for (let attempt = 1; ; attempt++) {
      const connection = new Connection(
        await this.#init.connect(this.#stopping.signal),
        this.#onEvent,
        this.#init.kill,
      )
      this.#connection = connection
      try {
        this.#stopping.signal.throwIfAborted()
        // `exit` gets no reply, so it throws.
        if ((await connection.call({ kind: 'version' })).version !== version)
          await connection.call({ kind: 'exit' })
        const { address } = await connection.call({ kind: 'start', settings, isFresh })
        await this.update(this.#routing)
        return address!
      } catch (error) {
        connection.close()
        const mayPass = error instanceof MusterError && error.code === 'ERR_FORWARDER'
        if (!mayPass || attempt === attemptsMax || this.#init.ending.aborted) throw error
      }
    }
  }

  async #keepOpen(settings: PlaneSettings, address: PlaneAddress): Promise<void> {
    let polls = 0
    const poll = (): void =>
      void this.#refresh({
        kind: 'poll',
        renews: ++polls > pollsBeforeRenewal && this.#routing.intent !== undefined,
      })
    const polling = setInterval(poll, pollMs).unref()
    const stopped = AbortSignal.any([this.#stopping.signal, this.#init.ending])
    for (let pauseMs = reconnectMs; !stopped.aborted;) {
      try {
        await this.#connection?.closed
        await sleep(pauseMs, undefined, { signal: stopped })
        const { port, publicKey } = await this.#open(settings, false)
        pauseMs = reconnectMs
        this.#onEvent({
          kind: 'log',
          level: 'warn',
          reason: 'ForwarderRestarted',
          message: 'the packet forwarder was restarted',
        })
        this.#onEvent({ kind: 'check-link' })
        if (port !== address.port || publicKey !== address.publicKey) this.#init.onNewAddress()
      } catch (error) {
        pauseMs = pollMs
        if (!stopped.aborted) this.#onEvent({ kind: 'detached', detail: messageOf(error) })
      }
    }
    clearInterval(polling)
  }

  async #refresh(request: Request): Promise<void> {
    const connection = this.#connection
    // The next connection begins with the whole routing.
    const reply = await connection?.call(request).catch(() => connection.close())
    this.#state = reply?.state ?? this.#state
  }
}
