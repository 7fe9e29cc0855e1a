import { type ClientHttp2Session, connect } from 'node:http2'
import { Duplex, type Readable } from 'node:stream'
import { MusterError } from '../../errors/index.ts'
import type { FarMachine, Invocation } from '../command.ts'
import type { Destination } from './destination.ts'
import { relayCommand, relayGreeting } from './scripts.ts'
import { Ssh } from './ssh.ts'

interface Link {
  readonly ssh: Ssh
  readonly session: ClientHttp2Session
}

/** The API of an agent on another machine, through one connection of ssh for all requests of a command. */
export class RemoteAgent implements FarMachine {
  readonly path: string
  readonly sshArguments: readonly string[]
  readonly #destination: Destination
  readonly #socket: string
  readonly #invocation: Invocation
  #link: Promise<Link> | undefined

  /** @param socket path there; empty for the usual one */
  constructor(destination: Destination, socket: string, invocation: Invocation) {
    this.#destination = destination
    this.sshArguments = destination.sshArguments
    this.#socket = socket
    this.#invocation = invocation
    this.path = `${destination.name}:${socket === '' ? '/run/muster/agent.sock' : socket}`
  }

  async connect(): Promise<Duplex> {
    // After ^C, nothing is begun.
    this.#invocation.signal.throwIfAborted()
    this.#link ??= this.#open().catch((error: unknown) => {
      // The machine may be restarting: whoever asks again connects anew.
      this.#link = undefined
      throw error
    })
    const { session } = await this.#link
    const stream = session.request({ ':method': 'POST' })
    return new Promise((resolve, reject) => {
      stream.on('error', reject)
      stream.on('response', ({ ':status': status, reason }) => {
        if (status === 200) resolve(stream)
        else reject(new Error(`${this.path}: ${String(reason)}`))
      })
      stream.on('close', () => reject(new Error(`${this.path}: the connection has ended`)))
    })
  }

  /** Ends the connection, and with it what runs on the other machine. */
  async close(): Promise<void> {
    const link = await this.#link?.catch(() => undefined)
    link?.session.destroy()
    await link?.ssh.ended
  }

  async #open(): Promise<Link> {
    const command = relayCommand(this.#socket)
    const options = ['RequestTTY=no', 'ConnectTimeout=30']
    const ssh = new Ssh(this.#destination, options, command, ['pipe', 'pipe'], this.#invocation)
    const { stdin, stdout } = ssh.child
    const code = await Promise.race([ssh.ended, greeted(stdout!)])
    if (code !== undefined) {
      const detail = `the command there ended with exit code ${code}`
      throw ssh.failure(code) ?? new MusterError('ERR_SSH', { host: this.#destination.name, detail })
    }
    const session = connect('http://agent', {
      createConnection: () => Duplex.from({ readable: stdout!, writable: stdin! }),
    })
    // Each request that it breaks says so itself. The next one connects anew.
    session.on('error', () => undefined)
    session.on('close', () => {
      this.#link = undefined
      stdout!.destroy()
      ssh.child.kill()
    })
    // Whoever waits for an answer hears of the end, at whatever moment it comes.
    void ssh.ended.then(() => session.destroy())
    return { ssh, session }
  }
}

/** Waits for the relay's first line, and leaves what follows it in the stream. */
function greeted(stdout: Readable): Promise<undefined> {
  let seen = Buffer.alloc(0)
  return new Promise((resolve) => {
    const read = (): void => {
      for (let part = stdout.read() as Buffer | null; part !== null; part = stdout.read() as Buffer | null) {
        seen = Buffer.concat([seen, part])
        const at = seen.indexOf(relayGreeting)
        if (at === -1) continue
        stdout.off('readable', read)
        stdout.unshift(seen.subarray(at + relayGreeting.length))
        return resolve(undefined)
      }
    }
    stdout.on('readable', read)
  })
}
