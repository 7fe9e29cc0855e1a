import type { ChildProcess } from 'node:child_process'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync } from 'node:fs'
import { basename, join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { promisify } from 'node:util'
import { read, Shutdown } from '../process.ts'

export type Flags = Readonly<Record<string, string>>

/** Time for the API server to withdraw its endpoint. After that it only waits for watches to end. */
const stopMs = 1_500

/** The programs that k3s has built in. They end with the double, and if one of them ends, the double does. */
export class Components {
  readonly #logs: string
  readonly #onEnd: (error: Shutdown) => void
  readonly #running = new Set<ChildProcess>()
  #isStopping = false

  constructor(data: string, onEnd: (error: Shutdown) => void) {
    this.#logs = join(data, 'agent/logs')
    this.#onEnd = onEnd
  }

  /** Its output goes to `<data-dir>/agent/logs/<program>.log`. */
  start(program: string, flags: Flags, extra: readonly string[] = []): void {
    if (this.#isStopping) return
    const name = basename(program)
    const path = join(this.#logs, `${name}.log`)
    mkdirSync(this.#logs, { recursive: true })
    const output = openSync(path, 'a')
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', program, ...commandLine(flags, extra)], {
      stdio: ['ignore', output, output],
    })
    closeSync(output)
    this.#running.add(child)
    child.once('exit', (code, signal) => {
      this.#running.delete(child)
      if (this.#isStopping) return
      const reason = signal ?? read(path)?.trim().split('\n').at(-1) ?? code
      this.#onEnd(new Shutdown(`${name.replace(/^kube-(?!proxy)/, '')} exited: ${reason}`))
    })
  }

  /** Containers keep running: each has a shim of its own. */
  async stop(): Promise<void> {
    this.#isStopping = true
    const ended = [...this.#running].map((child) => once(child, 'exit'))
    for (const child of this.#running) child.kill('SIGTERM')
    const timer = setTimeout(() => this.#running.forEach((child) => child.kill('SIGKILL')), stopMs)
    await Promise.all(ended)
    clearTimeout(timer)
  }
}

/** A user's `name=value` replaces k3s' own value, `name+=` follows it, and `name-=` precedes it (k3s pkg/util/args.go). */
export function commandLine(own: Flags, extra: readonly string[]): readonly string[] {
  const given = new Map<string, readonly string[]>()
  for (const argument of extra) {
    const [, name = '', sign, value = 'true'] = /^(?:--)?([^=]*?)([+-])?(?:=(.*))?$/s.exec(argument) ?? []
    const standard = sign === undefined ? undefined : own[name]
    const before = given.get(name) ?? (standard === undefined ? [] : [standard])
    given.set(name, sign === '-' ? [value, ...before] : [...before, value])
  }
  return Object.entries({ ...own, ...Object.fromEntries(given) }).flatMap(([name, values]) =>
    [values].flat().map((value) => `--${name}=${value}`),
  )
}

/** Runs a program to its end. Throws what it printed if it fails. */
export async function run(
  [program = '', ...args]: readonly string[],
  input: string | Readable = '',
): Promise<void> {
  const running = promisify(execFile)(program, args)
  // A program that has not read all of its input says so by its exit code.
  pipeline(Readable.from(input), running.child.stdin!).catch(() => undefined)
  await running
}
