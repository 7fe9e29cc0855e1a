import type { ShownCheck, SystemIntent } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import type { ProgramResult, RunProgram } from '../../../core/ports.ts'
import { reasonOf } from './failures.ts'
import type { Time } from '../../../system/time.ts'

/** Timeout of one run. A hung check must not stall the rollout silently. */
const runMsMax = 120_000
/** Delay before a failed check is retried. */
const pauseMs = 30_000

/** What `OperatorCheck` needs. */
export interface OperatorCheckInit {
  readonly run: RunProgram
  readonly time: Time
  readonly onResult: () => void
}

/** Runs the operator's check command until it succeeds. The next node does not reboot before then. */
export class OperatorCheck {
  readonly #init: OperatorCheckInit
  #requested: SystemIntent['check'] = null
  #running = new AbortController()
  #result: ShownCheck | null = null

  constructor(init: OperatorCheckInit) {
    this.#init = init
  }

  /**
   * The last run's result; null if none ran. It is kept after the check is withdrawn, because other nodes act on it.
   */
  get result(): ShownCheck | null {
    return this.#result
  }

  request(check: SystemIntent['check']): void {
    if (sameData(check, this.#requested)) return
    this.#requested = check
    this.#running.abort()
    this.#running = new AbortController()
    if (check !== null) void this.#repeat(check, this.#running.signal)
  }

  stop(): void {
    this.#running.abort()
  }

  async #repeat({ since, command }: NonNullable<SystemIntent['check']>, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const result = await this.#runOnce(command, signal)
      if (signal.aborted) return
      this.#result = { since, ...result }
      this.#init.onResult()
      if (result.passed) return
      await this.#init.time.sleep(pauseMs, signal)
    }
  }

  async #runOnce(command: string, signal: AbortSignal): Promise<Omit<ShownCheck, 'since'>> {
    try {
      const ended = await this.#init.run(['sh', '-c', command], { timeoutMs: runMsMax, signal })
      return { passed: ended.exitCode === 0, detail: lastOutputLine(ended) }
    } catch (error) {
      return { passed: false, detail: reasonOf(error) }
    }
  }
}

/** The last line of a program's output, which usually explains a failure. */
function lastOutputLine({ exitCode, stdout, stderr }: ProgramResult): string {
  const lastLine = (text: string): string => text.trimEnd().split('\n').at(-1)!.trim()
  const line = exitCode === 0 ? lastLine(stdout) : lastLine(stderr) || lastLine(stdout)
  return line === '' && exitCode !== 0 ? `exit code ${exitCode}` : line
}
