import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../errors/index.ts'
import { signal } from '../system/processes.ts'
import { type Enclosure, runInside } from './namespaces.ts'
import { descendantsOf, isAlive, pidChain, type ProcessReference, referenceTo } from './processes.ts'

/** A program that runs in a lab until it ends, it is stopped, or its machine goes. */
export class Background {
  /** Undefined if it ended immediately. */
  readonly process: ProcessReference | undefined
  readonly #command: string
  readonly #log: string

  constructor(process: ProcessReference | undefined, command: readonly string[], log: string) {
    this.process = process
    this.#command = command.join(' ')
    this.#log = log
  }

  get isRunning(): boolean {
    return this.process !== undefined && isAlive(this.process)
  }

  /** Everything that it has printed so far. */
  output(): string {
    try {
      return readFileSync(this.#log, 'utf8')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return ''
      throw error
    }
  }

  /** Waits until it has printed this, and returns its output. Throws ERR_LAB_COMMAND if it ends first, or after the time. */
  async printed(text: string | RegExp, timeoutMs = 120_000): Promise<string> {
    const giveUpAt = performance.now() + timeoutMs
    for (;;) {
      const isOver = !this.isRunning || performance.now() > giveUpAt
      const output = this.output()
      if (typeof text === 'string' ? output.includes(text) : text.test(output)) return output
      if (isOver) {
        const detail = `it did not print ${text}, but: ${output.trim().split('\n').slice(-5).join(' ')}`
        throw new MusterError('ERR_LAB_COMMAND', { command: this.#command, detail })
      }
      await sleep(25)
    }
  }

  /** Signals it and the processes that it has started, and waits until it has ended; by force after 15 s. */
  async stop(how: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    if (this.process === undefined || !this.isRunning) return
    const forceAt = performance.now() + 15_000
    signal(-this.process.pid, how)
    while (isAlive(this.process)) {
      if (performance.now() > forceAt) signal(-this.process.pid, 'SIGKILL')
      await sleep(10)
    }
  }
}

/** Starts a program that outlives this process, in a session of its own. Its output is appended to the file `log`. */
export async function startInBackground(
  enclosure: Enclosure,
  command: readonly string[],
  log: string,
  environment: Readonly<Record<string, string>> = {},
): Promise<Background> {
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`)
  // The shell exits immediately, so that the machine's first process adopts the program: it has no parent outside the lab.
  const inner = 'log=$1; shift; echo $$; exec env "$@" >>"$log" 2>&1'
  const script = `cd /; setsid sh -c '${inner}' sh "$@" </dev/null 2>/dev/null &`
  const inside = Number(await runInside(enclosure, ['sh', '-c', script, 'sh', log, ...variables, ...command]))
  const depth = pidChain(enclosure.init.pid).length
  const pid = descendantsOf(enclosure.init.pid).find((each) => pidChain(each)[depth - 1] === inside)
  return new Background(pid === undefined ? undefined : referenceTo(pid), command, log)
}
