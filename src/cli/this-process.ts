import process from 'node:process'
import { runCommandLine } from './run.ts'

/** Connects the command line to this process. Commands get its streams and a signal as values. */
export async function runThisProcess(): Promise<void> {
  const controller = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    // The first signal asks the command to stop. The second one has its default effect and ends the process.
    process.once(name, () => controller.abort(name))
  }
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // `muster … | head` is not an error.
    if (error.code === 'EPIPE') process.exit(process.exitCode ?? 0)
    process.stderr.write(`muster: the output cannot be written: ${error.message}\n`)
    process.exit(1)
  })
  process.stderr.on('error', (error: NodeJS.ErrnoException) => {
    // stderr is a file on a full disk. A lost message must not abort the command.
    if (error.code === 'ENOSPC' || error.code === 'EDQUOT') return
    // The terminal is gone: stop as after ^C, so that the command can undo what it has begun.
    if (error.code !== 'EPIPE' && error.code !== 'EIO') throw error
    controller.abort('stderr is closed')
  })

  process.once('beforeExit', neverFinished)
  const code = await runCommandLine(
    process.argv.slice(2),
    { stdin: process.stdin, stdout: process.stdout, stderr: process.stderr, environment: process.env },
    controller.signal,
  )
  process.off('beforeExit', neverFinished)
  process.exitCode = code
  // After ^C, a shell stops its loop only if the signal killed the program. A command that ended well despite the signal,
  // such as a shell on a host, must not stop the loop.
  if (controller.signal.reason === 'SIGINT' && code !== 0)
    process.once('exit', () => process.kill(process.pid, 'SIGINT'))
}

/** Node exits with 0 when a promise can never settle. */
function neverFinished(): void {
  process.stderr.write('muster: the command stopped before it had finished. This is a bug in muster.\n')
  process.exitCode = 1
}
