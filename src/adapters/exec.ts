import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import type { RunProgram } from '../core/ports.ts'
import { MusterError } from '../errors/index.ts'

const { signals } = constants
const timeoutMsDefault = 30_000
const outputBytesMaxDefault = 1_024 * 1_024
/** Time between SIGTERM and SIGKILL. */
const killAfterMs = 2_000
/** After a program has exited, its background processes may still write to its output for this long. */
const drainMs = 1_000

/**
 * Runs programs by their argument lists, without a shell, so nothing needs quoting. Throws ERR_PROGRAM if a program
 * cannot be started, ERR_TIMEOUT if it takes too long, and the signal's reason if it is aborted. In the last two cases
 * the program is killed with everything that it started. An exit code other than 0 is a result, not an exception.
 */
export const runProgram: RunProgram = async (argv, options = {}) => {
  const [program, ...args] = argv
  if (program === undefined) throw new TypeError('the argument list is empty')
  options.signal?.throwIfAborted()
  const timeoutMs = options.timeoutMs ?? timeoutMsDefault
  const child = spawn(program, args, {
    stdio: ['pipe', 'pipe', 'pipe'],
    // Its own process group, so that a timeout also ends the programs that a shell waits for.
    detached: true,
    ...(options.environment === undefined ? {} : { env: { ...process.env, ...options.environment } }),
  })
  const limit = options.outputBytesMax ?? outputBytesMaxDefault
  const stdout = new CappedText(limit)
  const stderr = new CappedText(limit)
  child.stdout.on('data', (chunk: Buffer) => stdout.add(chunk))
  child.stderr.on('data', (chunk: Buffer) => stderr.add(chunk))
  // A program may exit without reading its input.
  child.stdin.on('error', () => undefined)
  child.stdin.end(options.input ?? '')

  let timedOut = false
  let killTimer: NodeJS.Timeout | undefined
  let drainTimer: NodeJS.Timeout | undefined
  const end = (): void => {
    signalGroup(child.pid, 'SIGTERM')
    killTimer ??= setTimeout(() => signalGroup(child.pid, 'SIGKILL'), killAfterMs)
  }
  const timer = setTimeout(() => {
    timedOut = true
    end()
  }, timeoutMs)
  options.signal?.addEventListener('abort', end)
  try {
    const exitCode = await new Promise<number>((resolve, reject) => {
      child.on('error', (cause) => {
        reject(new MusterError('ERR_PROGRAM', { program, detail: cause.message }, { cause }))
      })
      // `close` fires only once all pipes are closed, and a background process may hold them for a long time.
      child.on('exit', () => {
        clearTimeout(timer)
        drainTimer = setTimeout(() => {
          child.stdout.destroy()
          child.stderr.destroy()
        }, drainMs)
      })
      // If a signal ended it: 128 + the signal's number, as in a shell.
      child.on('close', (code, signal) => resolve(code ?? 128 + (signal === null ? 0 : signals[signal])))
    })
    options.signal?.throwIfAborted()
    if (timedOut) {
      // Name only the program: its arguments may contain a password, and many people read errors.
      throw new MusterError('ERR_TIMEOUT', { seconds: timeoutMs / 1_000, detail: `\`${program}\`` })
    }
    return { exitCode, stdout: stdout.text(), stderr: stderr.text() }
  } finally {
    clearTimeout(timer)
    clearTimeout(drainTimer)
    if (killTimer !== undefined) {
      clearTimeout(killTimer)
      signalGroup(child.pid, 'SIGKILL')
    }
    options.signal?.removeEventListener('abort', end)
  }
}

function signalGroup(pid: number | undefined, name: NodeJS.Signals): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, name)
  } catch {
    // The whole group has ended already.
  }
}

/** Keeps the first bytes of a stream: the cause of a failure is seldom in the last megabytes. */
class CappedText {
  readonly #chunks: Buffer[] = []
  #room: number

  constructor(bytesMax: number) {
    this.#room = bytesMax
  }

  add(chunk: Buffer): void {
    if (this.#room > 0) this.#chunks.push(chunk.subarray(0, this.#room))
    this.#room = Math.max(0, this.#room - chunk.length)
  }

  text(): string {
    return Buffer.concat(this.#chunks).toString('utf8')
  }
}
