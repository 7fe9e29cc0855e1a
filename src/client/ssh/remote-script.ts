import { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { MusterError } from '../../errors/index.ts'
import { isCode } from '../../system/files.ts'
import type { Destination } from './destination.ts'
import { rootCommand } from './scripts.ts'
import { Ssh } from './ssh.ts'

/** The result of a remote script. */
export interface ScriptResult {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

/** A rebooting machine does not respond, so give up and let the caller retry. */
const options: readonly string[] = ['RequestTTY=no', 'LogLevel=ERROR', 'ConnectTimeout=60']

/**
 * Runs a shell script as root on a remote machine, and collects its output.
 * @param args the script's arguments
 * @param input what it reads
 * @throws ERR_SSH, ERR_HOST_RIGHTS
 */
export async function runRemoteScript(
  destination: Destination,
  script: string,
  args: readonly string[],
  signal: AbortSignal,
  input: AsyncIterable<Uint8Array> = Readable.from([]),
): Promise<ScriptResult> {
  signal.throwIfAborted()
  const stderr = new Collector()
  const ssh = new Ssh(destination, options, rootCommand(script, args), ['pipe', 'pipe'], {
    onStderr: (text) => void stderr.write(text),
    signal,
  })
  const stdout = new Collector()
  const { child } = ssh
  // If the script stops reading, its exit code says why.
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
    throw new MusterError('ERR_SSH', { host: destination.name, detail: 'the connection was closed' })
  return { code, stdout: stdout.text, stderr: stderr.text }
}

function isBrokenPipe(error: unknown): boolean {
  return isCode(error, 'EPIPE', 'ERR_STREAM_PREMATURE_CLOSE', 'ECONNRESET')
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
