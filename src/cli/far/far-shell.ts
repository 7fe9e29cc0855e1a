import { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { MusterError } from '../../errors/index.ts'
import type { Invocation } from '../command.ts'
import type { Destination } from './destination.ts'
import { rootCommand } from './scripts.ts'
import { Ssh } from './ssh.ts'

/** What a script left on the other machine. */
export interface FarResult {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

/** A machine stops answering while it restarts: a connection that is not there soon is tried again. */
const options: readonly string[] = ['RequestTTY=no', 'LogLevel=ERROR', 'ConnectTimeout=20']

/**
 * Runs a shell script as root on another machine, and collects what it says.
 * @param words the script's arguments
 * @param input what it reads
 * @throws ERR_SSH, ERR_HOST_RIGHTS
 */
export async function runScriptThere(
  destination: Destination,
  script: string,
  words: readonly string[],
  { terminal, signal }: Pick<Invocation, 'terminal' | 'signal'>,
  input: AsyncIterable<Uint8Array> = Readable.from([]),
): Promise<FarResult> {
  signal.throwIfAborted()
  const said = new Collector()
  const ssh = new Ssh(destination, options, rootCommand(script, words), ['pipe', 'pipe'], {
    terminal: { ...terminal, stderr: said },
    signal,
  })
  const stdout = new Collector()
  const { child } = ssh
  // Who reads no further has an exit code that says why.
  const sent = pipeline(input, child.stdin!).catch((error: unknown) => {
    if (!isBrokenPipe(error)) {
      child.kill()
      throw error
    }
  })
  const [code] = await Promise.all([ssh.ended, pipeline(child.stdout!, stdout), sent])
  signal.throwIfAborted()
  const failure = ssh.failure(code)
  if (failure !== undefined) throw failure
  if (code === 255)
    throw new MusterError('ERR_SSH', { host: destination.name, detail: 'the connection ended' })
  return { code, stdout: stdout.text, stderr: said.text }
}

function isBrokenPipe(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : ''
  return code === 'EPIPE' || code === 'ERR_STREAM_PREMATURE_CLOSE' || code === 'ECONNRESET'
}

/** Longest text that is kept; what follows is dropped. */
const textMax = 1_000_000

class Collector extends Writable {
  text = ''
  override _write(part: Buffer | string, _encoding: string, done: () => void): void {
    if (this.text.length < textMax) this.text += part.toString()
    done()
  }
}
