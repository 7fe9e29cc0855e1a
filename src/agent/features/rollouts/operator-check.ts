import type { ShownCheck, SystemIntent } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import type { ProgramResult } from '../../../core/ports.ts'
import { messageOf } from '../../../errors/index.ts'
import { type Controller, type NextPass, Wakeup } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'

/** Timeout of one run. A hung check must not stall the rollout silently. */
const runMsMax = 120_000
/** Delay before a failed check is retried. */
const pauseMs = 30_000

type OperatorCheckInit = Uses<'run' | 'signal'> & { readonly onResult: () => void }

/** Runs the operator's check command until it succeeds. The next node does not reboot before then. */
export class OperatorCheck implements Controller {
  readonly name = 'rollout-check'
  readonly pausesFirst = true
  readonly wakeup: Wakeup = new Wakeup()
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
    this.wakeup.wake()
  }

  async reconcile(): Promise<NextPass> {
    if (this.#requested === null) return undefined
    const { since, command } = this.#requested
    const signal = AbortSignal.any([this.#running.signal, this.#init.signal])
    const result = await this.#runOnce(command, signal)
    if (signal.aborted) return undefined
    this.#result = { since, ...result }
    this.#init.onResult()
    return result.passed ? undefined : { afterMs: pauseMs }
  }

  async #runOnce(command: string, signal: AbortSignal): Promise<Omit<ShownCheck, 'since'>> {
    try {
      const ended = await this.#init.run(['sh', '-c', command], { timeoutMs: runMsMax, signal })
      return { passed: ended.exitCode === 0, detail: lastOutputLine(ended) }
    } catch (error) {
      return { passed: false, detail: messageOf(error) }
    }
  }
}

/** The last line of a program's output, which usually explains a failure. */
function lastOutputLine({ exitCode, stdout, stderr }: ProgramResult): string {
  const lastLine = (text: string): string => text.trimEnd().split('\n').at(-1)!.trim()
  const line = exitCode === 0 ? lastLine(stdout) : lastLine(stderr) || lastLine(stdout)
  return line === '' && exitCode !== 0 ? `exit code ${exitCode}` : line
}
