import { Readable, Writable } from 'node:stream'
import { runCommandLine } from '../../../src/cli/run.ts'
import { taps } from '../sandbox/sockets.ts'
import { Process } from '../sandbox/time.ts'
import type { Cut } from '../sequence.ts'
import type { Machine } from './machine.ts'
import type { Site } from './site.ts'

export interface Output {
  readonly exit: number | 'interrupted'
  readonly stdout: string
  readonly stderr: string
}

/** Runs the production command line. At the cut, the laptop closes: the command cannot clean up or print anything. */
export async function runCommand(
  site: Site,
  on: Machine | undefined,
  line: string,
  cut?: Cut,
  limitMs?: number,
): Promise<Output> {
  const process = Process.current.fork()
  const printed = { stdout: '', stderr: '' }
  const writer = (name: keyof typeof printed): Writable =>
    new Writable({
      write: (part: Buffer, _, done) => {
        printed[name] += part.toString()
        site.tell(part.toString().trimEnd().replaceAll(/^/gm, '  | '))
        done()
      },
    })
  const environment = { MUSTER_ROOT: on?.name ?? 'laptop', MUSTER_SITE: site.folder, HOME: 'home' }
  const terminal = {
    stdin: Readable.from([]),
    stdout: writer('stdout'),
    stderr: writer('stderr'),
    environment,
  }
  const words = line.trim().split(/ +/)
  site.tell(`${on?.name ?? ''}$ muster ${words.join(' ')}`)
  const exit = await new Promise<Output['exit']>((resolve) => {
    let count = 0
    taps.set(process, (method) => {
      if (cut === undefined || (cut.of === 'writes' && method === 'GET') || ++count !== cut.at)
        return undefined
      return () => process.kill()
    })
    if (limitMs !== undefined) process.after(limitMs, () => process.kill())
    process.onKill.add(() => resolve('interrupted'))
    void process.run(() => runCommandLine(words, terminal, new AbortController().signal)).then(resolve)
  })
  process.kill()
  if (exit !== 0) site.tell(exit === 'interrupted' ? 'the laptop closes' : `the exit code is ${exit}`)
  return { exit, ...printed }
}
