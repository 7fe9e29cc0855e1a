import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process'
import type { Readable } from 'node:stream'
import { MusterError } from '../../errors/index.ts'
import type { Destination } from './destination.ts'
import { remoteExitCodes } from './scripts.ts'

/** How long the last line of ssh's stderr is held back, because it may be the reason for a failure. */
const holdMs = 200

const always: readonly string[] = [
  // Notice within a minute that the remote machine is gone.
  'ServerAliveInterval=15',
  'ServerAliveCountMax=3',
  // Ignore the user's settings for interactive logins.
  'RemoteCommand=none',
  'ClearAllForwardings=yes',
]

export interface SshOptions {
  /** Kills ssh. */
  readonly signal: AbortSignal
  /** Receives the stderr of ssh and of the remote command, except for a line that becomes part of an error. */
  readonly onStderr: (text: string) => void
}

/** The system's ssh, with the user's own settings, agents and jump hosts. */
export class Ssh {
  readonly child: ChildProcess
  /** Resolves when it has ended, with its exit code: that of the command there, or 255 for an error of ssh. */
  readonly ended: Promise<number>
  readonly #destination: Destination
  readonly #errors: LastLine
  #failure: Error | undefined

  constructor(
    destination: Destination,
    options: readonly string[],
    command: string,
    stdio: readonly ['inherit' | 'pipe', 'inherit' | 'pipe'],
    { signal, onStderr }: SshOptions,
  ) {
    this.#destination = destination
    const settings = [...always, ...options].flatMap((option) => ['-o', option])
    const words = [...settings, ...destination.sshArguments, command]
    this.child = spawn('ssh', words, { stdio: [...stdio, 'pipe'] satisfies StdioOptions })
    this.#errors = new LastLine(this.child.stderr!, onStderr)
    const stop = (): void => void this.child.kill()
    signal.addEventListener('abort', stop, { once: true })
    this.child.on('close', () => signal.removeEventListener('abort', stop))
    this.ended = new Promise((resolve) => {
      this.child.on('error', (error) => {
        this.#failure = error
        resolve(255)
      })
      this.child.on('close', (code) => resolve(code ?? 255))
    })
  }

  /** The error behind an exit code, unless the remote command itself returned that code. Call it after `ended`. */
  failure(code: number): MusterError | undefined {
    const host = this.#destination.name
    const lastLine = this.#errors.take()
    if (this.#failure !== undefined) {
      const detail = '`ssh` is not installed on this computer'
      return new MusterError('ERR_SSH', { host, detail }, { cause: this.#failure })
    }
    if (code === remoteExitCodes.noMuster) return new MusterError('ERR_HOST_MUSTER', { host })
    if (code === remoteExitCodes.noRights)
      return new MusterError('ERR_HOST_RIGHTS', { host, detail: lastLine })
    // On a busy computer, ssh may exit long after it has printed the reason.
    const reason = lastLine || this.#errors.passed
    if (code === 255 && reason !== '')
      return new MusterError('ERR_SSH', { host, detail: reason.replace(/^ssh: |\.$/g, '') })
    this.#errors.flush(lastLine)
    return undefined
  }
}

/** Passes a stream on, but holds its last line back for a moment. */
class LastLine {
  readonly #to: (text: string) => void
  #held = ''
  #passed = ''
  #timer: NodeJS.Timeout | undefined

  constructor(from: Readable, to: (text: string) => void) {
    this.#to = to
    from.setEncoding('utf8').on('data', (text: string) => {
      this.#held += text
      clearTimeout(this.#timer)
      this.#timer = setTimeout(() => this.flush(''), holdMs)
    })
  }

  /** The last line that was passed on. */
  get passed(): string {
    return this.#passed
  }

  /** Passes on all but the last line, and returns that one. */
  take(): string {
    const text = this.#held.trimEnd()
    const start = text.lastIndexOf('\n') + 1
    this.#held = text.slice(0, start)
    this.flush('')
    return text.slice(start)
  }

  /** Passes on what is held, and this line. */
  flush(line: string): void {
    clearTimeout(this.#timer)
    const text = this.#held + (line === '' ? '' : `${line}\n`)
    if (text !== '') this.#to(text)
    this.#passed = text.trimEnd().split('\n').at(-1) || this.#passed
    this.#held = ''
  }
}
