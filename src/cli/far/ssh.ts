import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process'
import type { Readable } from 'node:stream'
import { MusterError } from '../../errors/index.ts'
import type { Invocation } from '../command.ts'
import type { Destination } from './destination.ts'
import { farCodes } from './scripts.ts'

/** Longest time for which the last line of ssh is held back: it may be its reason to end. */
const holdMs = 200

const always: readonly string[] = [
  // Notice within a minute that the other machine is gone.
  'ServerAliveInterval=15',
  'ServerAliveCountMax=3',
  // What the user's settings do at a login has no place here.
  'RemoteCommand=none',
  'ClearAllForwardings=yes',
]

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
    { terminal, signal }: Pick<Invocation, 'terminal' | 'signal'>,
  ) {
    this.#destination = destination
    const settings = [...always, ...options].flatMap((option) => ['-o', option])
    const words = [...settings, ...destination.sshArguments, command]
    this.child = spawn('ssh', words, { stdio: [...stdio, 'pipe'] satisfies StdioOptions })
    this.#errors = new LastLine(this.child.stderr!, terminal.stderr)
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

  /** Why it ended with this code, if that was not the doing of muster there; call it after `ended`. */
  failure(code: number): MusterError | undefined {
    const host = this.#destination.name
    const said = this.#errors.take()
    if (this.#failure !== undefined) {
      const detail = 'there is no program `ssh` on this computer'
      return new MusterError('ERR_SSH', { host, detail }, { cause: this.#failure })
    }
    if (code === farCodes.noMuster) return new MusterError('ERR_HOST_MUSTER', { host })
    if (code === farCodes.noRights) return new MusterError('ERR_HOST_RIGHTS', { host, detail: said })
    // On a busy computer, ssh ends long after its last words.
    const reason = said || this.#errors.passed
    if (code === 255 && reason !== '')
      return new MusterError('ERR_SSH', { host, detail: reason.replace(/^ssh: |\.$/g, '') })
    this.#errors.giveBack(said)
    return undefined
  }
}

/** Passes a stream on, but holds its last line back for a moment. */
class LastLine {
  readonly #to: NodeJS.WritableStream
  #held = ''
  #passed = ''
  #timer: NodeJS.Timeout | undefined

  constructor(from: Readable, to: NodeJS.WritableStream) {
    this.#to = to
    from.setEncoding('utf8').on('data', (text: string) => {
      this.#held += text
      clearTimeout(this.#timer)
      this.#timer = setTimeout(() => this.giveBack(''), holdMs)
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
    this.giveBack('')
    return text.slice(start)
  }

  /** Passes on what is held, and this line. */
  giveBack(line: string): void {
    clearTimeout(this.#timer)
    const text = this.#held + (line === '' ? '' : `${line}\n`)
    if (text !== '') this.#to.write(text)
    this.#passed = text.trimEnd().split('\n').at(-1) || this.#passed
    this.#held = ''
  }
}
