import { spawn } from 'node:child_process'
import { writeSync } from 'node:fs'
import { copyFile, mkdir, open, readFile, stat, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import type { ServiceManager, ServiceState, ServiceUnit } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { openFile } from '../../system/disposable.ts'
import { exists, writeDurably } from '../../system/files.ts'
import type { ProcessMark } from './process-table.ts'
import { isAlive, isOfEarlierBoot, markOf } from './process-table.ts'
import { lastRuns, startLine } from './runs.ts'

/** How a plain supervisor is set up. */
export interface ProcessServicesInit {
  /** Holds one directory per service, with its state and its log. */
  readonly directory: string
  /** Named in the environment of every child (MUSTER_HOST), so that leftovers of a lab can be found. */
  readonly host: string
  /** Time between the end of a service and its next start. Default: 5 s, as in k3s' unit. */
  readonly restartDelayMs?: number
  /** Time between SIGTERM and SIGKILL. */
  readonly stopTimeoutMs?: number
  /** A log that grows beyond this size is kept once as `log.1`, and a new one is begun. */
  readonly logBytesMax?: number
}

/** A plain supervisor. `close` ends its watching, but not the services. */
export interface ProcessServices extends ServiceManager {
  close(): void
}

/** The stored state of one service. */
interface Entry {
  readonly unit: ServiceUnit
  readonly wanted: boolean
  readonly mark: ProcessMark | null
  readonly restarts: number
  readonly detail: string
}

const watchIntervalMs = 1_000
/** Enough for two starts of a k3s server. */
const tailBytes = 1_024 * 1_024

/**
 * Services as plain processes, for hosts without systemd. They outlive the agent. The next agent finds them by pid
 * *and* start time, so it takes over its own and never touches another process. While an agent watches, a service that
 * ends is restarted after a pause. None survives a reboot: the agent then starts what it needs.
 *
 * ```
 *            start                 ends                     pause over, not forbidden
 *   stopped ───────▶ running ─────────────▶ failed ─────────────────────────────────▶ running
 *      ▲                │ stop: TERM, then KILL │ stop
 *      └────────────────┴───────────────────────┘
 * ```
 */
export function processServices(init: ProcessServicesInit): ProcessServices {
  return new PlainSupervisor(init)
}

class PlainSupervisor implements ProcessServices {
  readonly #init: Required<ProcessServicesInit>
  /** Calls for one service never overlap. */
  readonly #queues = new Map<string, Promise<unknown>>()
  readonly #watches = new Map<string, NodeJS.Timeout>()
  readonly #endedAt = new Map<string, number>()

  constructor(init: ProcessServicesInit) {
    this.#init = { restartDelayMs: 5_000, stopTimeoutMs: 20_000, logBytesMax: 8 * 1_024 * 1_024, ...init }
  }

  close(): void {
    for (const timer of this.#watches.values()) clearInterval(timer)
    this.#watches.clear()
  }

  start(unit: ServiceUnit): Promise<void> {
    return this.#enqueue(unit.name, async () => {
      const entry = await this.#read(unit.name)
      const same = JSON.stringify(entry?.unit) === JSON.stringify(unit)
      const running = entry?.mark !== null && entry?.mark !== undefined && (await isAlive(entry.mark))
      if (!running || !same) {
        if (entry !== undefined) await this.#end(entry)
        await this.#launch(unit, 0)
      } else if (!entry.wanted) {
        await this.#write(unit.name, { ...entry, wanted: true })
      }
      this.#watch(unit.name)
    })
  }

  stop(name: string): Promise<void> {
    return this.#enqueue(name, async () => {
      clearInterval(this.#watches.get(name))
      this.#watches.delete(name)
      const entry = await this.#read(name)
      if (entry === undefined) return
      // Save this first: if the agent dies here, the next one must not restart the service.
      await this.#write(name, { ...entry, wanted: false })
      await this.#end(entry)
      await this.#write(name, { ...entry, wanted: false, mark: null })
    })
  }

  state(name: string): Promise<ServiceState> {
    return this.#enqueue(name, async () => {
      const entry = await this.#read(name)
      if (entry === undefined) return { name, state: 'absent', pid: undefined, restarts: 0, detail: '' }
      const isWanted = entry.wanted && !(entry.mark !== null && (await isOfEarlierBoot(entry.mark)))
      if (isWanted) this.#watch(name)
      const running = entry.mark !== null && (await isAlive(entry.mark))
      return {
        name,
        state: running ? 'running' : isWanted ? 'failed' : 'stopped',
        pid: running ? entry.mark.pid : undefined,
        restarts: entry.restarts,
        detail: entry.detail || (await this.#lastLine(name)),
      }
    })
  }

  #watch(name: string): void {
    if (this.#watches.has(name)) return
    const timer = setInterval(() => {
      // A failed check is retried at the next tick.
      this.#enqueue(name, () => this.#supervise(name)).catch(() => undefined)
    }, watchIntervalMs)
    timer.unref()
    this.#watches.set(name, timer)
  }

  async #supervise(name: string): Promise<void> {
    const entry = await this.#read(name)
    if (entry === undefined || !entry.wanted || !this.#watches.has(name)) return
    if (entry.mark !== null && (await isAlive(entry.mark))) {
      this.#endedAt.delete(name)
      await this.#capLog(name)
      return
    }
    const now = performance.now()
    const endedAt = this.#endedAt.get(name) ?? now
    this.#endedAt.set(name, endedAt)
    if (now - endedAt < this.#init.restartDelayMs) return
    this.#endedAt.delete(name)
    await this.#launch(entry.unit, entry.restarts + 1)
  }

  async #launch(unit: ServiceUnit, restarts: number): Promise<void> {
    const directory = join(this.#init.directory, unit.name)
    await mkdir(directory, { recursive: true, mode: 0o700 })
    const entry: Entry = { unit, wanted: true, mark: null, restarts, detail: '' }
    if (unit.unlessExists !== undefined && (await exists(unit.unlessExists))) {
      await this.#write(unit.name, { ...entry, detail: `not started while ${unit.unlessExists} exists` })
      return
    }
    const [program = '', ...args] = unit.command
    using log = openFile(join(directory, 'log'), 'a', 0o600)
    writeSync(log.fd, startLine(unit))
    const child = spawn(program, args, {
      detached: true,
      stdio: ['ignore', log.fd, log.fd],
      env: {
        ...process.env,
        ...unit.environment,
        MUSTER_HOST: this.#init.host,
        MUSTER_SERVICE: unit.name,
      },
    })
    const failed = await new Promise<Error | undefined>((resolve) => {
      child.once('spawn', () => resolve(undefined))
      child.once('error', resolve)
    })
    child.unref()
    const mark = child.pid === undefined ? undefined : await markOf(child.pid)
    const detail = failed?.message ?? ''
    await this.#write(unit.name, { ...entry, mark: mark ?? null, detail })
    if (failed !== undefined) {
      throw new MusterError('ERR_SERVICE', { name: unit.name, action: 'started', detail }, { cause: failed })
    }
  }

  /** Sends SIGTERM, and after a timeout kills the process with its group, if it is still the same process. */
  async #end(entry: Entry): Promise<void> {
    const { mark, unit } = entry
    if (mark === null || !(await isAlive(mark))) return
    signal(mark.pid, 'SIGTERM')
    const deadline = performance.now() + this.#init.stopTimeoutMs
    while (await isAlive(mark)) {
      if (performance.now() > deadline) {
        signal(-mark.pid, 'SIGKILL')
        await delay(100)
        if (!(await isAlive(mark))) return
        throw new MusterError('ERR_SERVICE', {
          name: unit.name,
          action: 'stopped',
          detail: 'it did not exit after SIGKILL',
        })
      }
      await delay(50)
    }
  }

  async #capLog(name: string): Promise<void> {
    const log = join(this.#init.directory, name, 'log')
    if ((await stat(log)).size <= this.#init.logBytesMax) return
    // The service keeps this file open for appending, so it is copied and emptied instead of renamed.
    await copyFile(log, `${log}.1`)
    await truncate(log, 0)
  }

  async runs(name: string): Promise<readonly string[]> {
    return lastRuns(await this.#tail(name, tailBytes))
  }

  async #lastLine(name: string): Promise<string> {
    return plainLine((await this.#tail(name, 1_024)).trimEnd().split('\n').at(-1) ?? '')
  }

  /** The end of a service's log; empty if there is none. */
  async #tail(name: string, bytes: number): Promise<string> {
    try {
      await using file = await open(join(this.#init.directory, name, 'log'), 'r')
      const { size } = await file.stat()
      const length = Math.min(size, bytes)
      const { buffer } = await file.read(Buffer.alloc(length), 0, length, size - length)
      return buffer.toString('utf8')
    } catch {
      return ''
    }
  }

  async #read(name: string): Promise<Entry | undefined> {
    try {
      return JSON.parse(await readFile(join(this.#init.directory, name, 'service.json'), 'utf8')) as Entry
    } catch {
      return undefined
    }
  }

  async #write(name: string, entry: Entry): Promise<void> {
    await writeDurably(join(this.#init.directory, name, 'service.json'), JSON.stringify(entry), 0o600)
  }

  #enqueue<T>(name: string, action: () => Promise<T>): Promise<T> {
    const result = (this.#queues.get(name) ?? Promise.resolve()).then(action, action)
    this.#queues.set(
      name,
      result.catch(() => undefined),
    )
    return result
  }
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch {
    // It ended in between.
  }
}

/** The message of a line that is JSON, as etcd writes them, with its error; any other line as it is. */
function plainLine(line: string): string {
  if (!line.startsWith('{')) return line
  const { msg, error } = fieldsOf(parseJson(line))
  if (typeof msg !== 'string') return line
  return typeof error === 'string' ? `${msg}: ${error}` : msg
}
