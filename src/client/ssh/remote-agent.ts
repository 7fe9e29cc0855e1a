import type { ClientHttp2Session } from 'node:http2'
import { Duplex, type Readable } from 'node:stream'
import type { RemoteSocket } from '../../api/call.ts'
import { MusterError } from '../../errors/index.ts'
import type { Destination } from './destination.ts'
import type { Ssh, SshOptions } from './ssh.ts'

interface Link {
  readonly ssh: Ssh
  readonly session: ClientHttp2Session
}

/** The API of a remote agent. All requests share one SSH connection, which is opened by the first of them. */
export class RemoteAgent implements RemoteSocket {
  readonly path: string
  readonly destination: Destination
  readonly #socket: string
  readonly #onStderr: SshOptions['onStderr']
  readonly #closing = new AbortController()
  #link: Promise<Link> | undefined

  /** @param socket its path on the remote machine; empty for the default */
  constructor(destination: Destination, socket: string, onStderr: SshOptions['onStderr']) {
    this.destination = destination
    this.#socket = socket
    this.#onStderr = onStderr
    this.path = `${destination.name}:${socket === '' ? '/run/muster/agent.sock' : socket}`
  }

  async connect(signal?: AbortSignal): Promise<Duplex> {
    signal?.throwIfAborted()
    this.#link ??= this.#open().catch((error: unknown) => {
      // The machine may be rebooting: the next request reconnects.
      this.#link = undefined
      throw error
    })
    const link = this.#link
    const { promise, resolve, reject } = Promise.withResolvers<Duplex>()
    // The connection is shared, so an abort ends only this request's wait for it.
    const abort = (): void => reject(signal?.reason)
    signal?.addEventListener('abort', abort)
    const openStream = ({ session }: Link): void => {
      if (signal?.aborted === true) return
      const stream = session.request({ ':method': 'POST' })
      promise.catch(() => stream.destroy())
      stream.on('error', reject)
      stream.on('response', ({ ':status': status, reason }) => {
        if (status === 200) resolve(stream)
        else reject(new Error(`${this.path}: ${String(reason)}`))
      })
      stream.on('close', () => reject(new Error(`${this.path}: the connection was closed`)))
    }
    link.then(openStream).catch(reject)
    return promise.finally(() => signal?.removeEventListener('abort', abort))
  }

  /** Closes the connection permanently, which also stops the relay on the remote machine. */
  async close(): Promise<void> {
    this.#closing.abort()
    const link = await this.#link?.catch(() => undefined)
    link?.session.destroy()
    await link?.ssh.ended
  }

  async #open(): Promise<Link> {
    // Loaded here, so that a local client does not pay for them.
    const [{ connect }, { relayCommand, relayGreeting }, { Ssh }] = await Promise.all([
      import('node:http2'),
      import('./scripts.ts'),
      import('./ssh.ts'),
    ])
    const { signal } = this.#closing
    signal.throwIfAborted()
    const options = ['RequestTTY=no', 'ConnectTimeout=30']
    const ssh = new Ssh(this.destination, options, relayCommand(this.#socket), ['pipe', 'pipe'], {
      signal,
      onStderr: this.#onStderr,
    })
    const { stdin, stdout } = ssh.child
    const code = await Promise.race([ssh.ended, greeted(stdout!, relayGreeting)])
    if (code !== undefined) {
      const detail = `the remote command exited with code ${code}`
      throw ssh.failure(code) ?? new MusterError('ERR_SSH', { host: this.destination.name, detail })
    }
    const session = connect('http://agent', {
      createConnection: () => Duplex.from({ readable: stdout!, writable: stdin! }),
    })
    // Otherwise Node shuts the socket down at its end, and crashes if the session is destroyed meanwhile.
    session.socket.allowHalfOpen = true
    // Each affected request fails with its own error. The next one reconnects.
    session.on('error', () => undefined)
    session.on('close', () => {
      this.#link = undefined
      stdout!.destroy()
      ssh.child.kill()
    })
    // Fail the requests in flight as soon as ssh exits.
    void ssh.ended.then(() => session.destroy())
    return { ssh, session }
  }
}

/** Waits for the relay's first line, and leaves what follows it in the stream. */
function greeted(stdout: Readable, greeting: string): Promise<undefined> {
  let seen = Buffer.alloc(0)
  return new Promise((resolve) => {
    const read = (): void => {
      for (let part = stdout.read() as Buffer | null; part !== null; part = stdout.read() as Buffer | null) {
        seen = Buffer.concat([seen, part])
        const at = seen.indexOf(greeting)
        if (at === -1) continue
        stdout.off('readable', read)
        stdout.unshift(seen.subarray(at + greeting.length))
        return resolve(undefined)
      }
    }
    stdout.on('readable', read)
  })
}
