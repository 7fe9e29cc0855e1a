import { spawn } from 'node:child_process'
import { MusterError } from '../errors/index.ts'

/** Result of a program that has ended. */
export interface Finished {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export interface RunOptions {
  readonly input?: string
  readonly environment?: NodeJS.ProcessEnv
  readonly timeoutMs?: number
}

/** Runs a program to its end and collects its output. Does not throw if the program fails: see `code`. */
export function run(command: readonly string[], options: RunOptions = {}): Promise<Finished> {
  const [program = '', ...args] = command
  return new Promise((resolve) => {
    const child = spawn(program, args, {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: options.environment ?? process.env,
      timeout: options.timeoutMs ?? 60_000,
      killSignal: 'SIGKILL',
    })
    let stdout = ''
    let stderr = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text))
    child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text))
    child.on('error', (error) => resolve({ code: 127, stdout, stderr: error.message }))
    child.on('close', (code) => resolve({ code: code ?? 128, stdout, stderr }))
    // A program may exit without reading its input. Only its exit code counts.
    child.stdin.on('error', () => undefined)
    child.stdin.end(options.input ?? '')
  })
}

/** Runs a program that must succeed. Returns its output. Throws ERR_LAB_COMMAND with the last lines that it printed. */
export async function mustRun(command: readonly string[], options: RunOptions = {}): Promise<string> {
  const finished = await run(command, options)
  if (finished.code !== 0) {
    const output = (finished.stderr || finished.stdout).trim().split('\n').slice(-2).join(' ')
    throw new MusterError('ERR_LAB_COMMAND', {
      command: command.join(' '),
      detail: `exit ${finished.code}${output === '' ? '' : `: ${output}`}`,
    })
  }
  return finished.stdout
}
