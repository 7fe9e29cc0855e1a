import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { quoted } from '../../../config/index.ts'
import type { Finished } from '../../run.ts'

/** The machine under test, reached as its owner would: by SSH as `admin`, and then sudo. Its root needs no guest agent. */
export class Guest {
  readonly #words: readonly string[]
  readonly #environment: NodeJS.ProcessEnv

  /**
   * @param directory has the key `id`, and gets the known host
   * @param connectSeconds QEMU accepts a connection even while the machine boots, and then stays silent
   */
  constructor(directory: string, port: number, connectSeconds: number, environment: NodeJS.ProcessEnv) {
    this.#environment = environment
    const options = [
      ...['BatchMode=yes', 'IdentitiesOnly=yes', 'LogLevel=ERROR', `ConnectTimeout=${connectSeconds}`],
      // The host key must stay the same across all boots.
      ...['StrictHostKeyChecking=accept-new', `UserKnownHostsFile="${join(directory, 'known_hosts')}"`],
    ]
    this.#words = [
      ...['-F', 'none', '-i', join(directory, 'id'), '-p', String(port)],
      ...options.flatMap((option) => ['-o', option]),
      'admin@127.0.0.1',
    ]
  }

  /** The command that opens a shell there. */
  get login(): string {
    return ['ssh', ...this.#words].map((word) => (/^[\w@=./:-]+$/.test(word) ? word : quoted(word))).join(' ')
  }

  /** Runs a shell script as root. The code 255 is ssh's own. Throws the signal's reason. */
  async run(script: string, signal: AbortSignal, ...words: readonly string[]): Promise<Finished> {
    const command = ['sudo', 'sh', '-c', `PATH=/usr/local/bin:/usr/sbin:/usr/bin\n${script}`, 'sh', ...words]
    const child = spawn('ssh', [...this.#words, command.map(quoted).join(' ')], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: this.#environment,
      signal,
    })
    const ended = new Promise<number>((resolve) =>
      child.on('error', () => resolve(255)).on('close', (code) => resolve(code ?? 255)),
    )
    const [code, stdout, stderr] = await Promise.all([ended, text(child.stdout), text(child.stderr)])
    signal.throwIfAborted()
    return { code, stdout, stderr }
  }
}
