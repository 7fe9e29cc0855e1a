import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { MusterError } from '../../errors/index.ts'

/** How a program of the build is run. */
export interface BuildStepOptions {
  /** Undefined removes a variable. */
  readonly environment?: Readonly<Record<string, string | undefined>>
  /** Called for each line of its error output that tells of its progress: `I: …`. */
  readonly onProgress?: (line: string) => void
  /** Standard input of the program; empty by default. */
  readonly input?: Readable
}

/**
 * Runs a program of the build and returns its standard output. Throws ERR_IMAGE_COMMAND with its last lines of output
 * if it fails, and the error of `input` if that cannot be read.
 */
export async function runProgram(
  command: readonly string[],
  options: BuildStepOptions = {},
): Promise<string> {
  const [program = '', ...args] = command
  const child = spawn(program, args, {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: { ...process.env, LC_ALL: 'C.UTF-8', TZ: 'UTC', ...options.environment },
  })
  const stdoutChunks: Buffer[] = []
  let stderr = ''
  child.stdout.on('data', (chunk: Buffer) => stdoutChunks.push(chunk))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr = (stderr + text).slice(-4_000)))
  if (options.onProgress !== undefined) forwardProgress(child.stderr, options.onProgress)
  const ended = new Promise<string>((resolve) => {
    child.on('error', (error) => resolve(error.message))
    child.on('close', (code, signal) => resolve(code === 0 ? '' : `exit ${code ?? signal ?? '?'}`))
  })
  // A program may end before it has read all its input: its exit code counts. An error of the input also counts.
  let sourceError: unknown
  if (options.input === undefined) child.stdin.end()
  else {
    options.input.once('error', (error) => (sourceError = error))
    await pipeline(options.input, child.stdin).catch(() => child.stdin.destroy())
  }
  const failure = await ended
  if (sourceError !== undefined) throw sourceError
  const stdout = Buffer.concat(stdoutChunks).toString('utf8')
  if (failure === '') return stdout
  const lines = (stderr.trim() === '' ? stdout : stderr).trim().split('\n')
  // mmdebstrap ends with lines about itself. The reason is what apt said before.
  const reasons = lines.filter((line) => /^(E|W): (?!mmdebstrap|apt-get .* failed|setup failed)/.test(line))
  const lastLines = (reasons.length > 0 ? reasons.slice(0, 3) : lines.slice(-3)).join(' ')
  throw new MusterError('ERR_IMAGE_COMMAND', {
    command: command.slice(0, 4).join(' '),
    detail: lastLines === '' ? failure : `${failure}: ${lastLines}`,
  })
}

function forwardProgress(stream: Readable, onProgress: (line: string) => void): void {
  createInterface({ input: stream }).on('line', (line) => {
    const [, step] = /^I: (.*)\.\.\.$/.exec(line) ?? []
    if (step !== undefined) onProgress(step)
  })
}
