import { Worker } from 'node:worker_threads'
import { untilExit } from '../run/until-exit.ts'
import { mutants } from './all.ts'
import { editsOf } from './apply.ts'
import type { Mutant } from './mutant.ts'
import type { Trial, TrialResult } from './trial.ts'
import { seedEnded } from './trial.ts'

/**
 * A trial hangs if one of its seeds takes longer. No limit holds for all of them, which take minutes beside other work.
 */
const seedMaxMs = 600_000

/** Which bugs are tried, and how. */
export interface MutantOptions {
  /** Only bugs with this in their name. */
  readonly only?: string
  /** Threads at once. */
  readonly workers?: number
  /** Ends the trials at once. What they have shown by then is the result. */
  readonly signal?: AbortSignal
  readonly print?: (line: string) => void
}

/**
 * Puts every seeded bug into the core, one at a time, and runs seeds until a checker finds it; then runs the core as it
 * is over the same seeds. Returns the exit code: 1 where a bug survives, where only an accident shows it (an error, or
 * a promise that it was not meant to break), or where the core itself is found guilty; else 2 if it was interrupted.
 */
export async function runMutants(options: MutantOptions = {}): Promise<number> {
  const { only = '', workers = 2, signal, print = console.log } = options
  const chosen = mutants.filter(({ name }) => name.includes(only))
  if (chosen.length === 0) {
    print(`no seeded bug is named like ${only}`)
    return 2
  }
  let tries = 0
  let failures = 0
  const lengths = new Map<string, Pick<Trial, 'exposure' | 'seedStart' | 'seeds'>>()
  const width = Math.max(...chosen.map(({ name }) => name.length))
  print(`${'seeded bug'.padEnd(width)}  caught by  at seed      time`)
  await inTurns(chosen, workers, async (mutant) => {
    const begin = performance.now()
    const { breaks, exposure, firstSeed: seedStart = 1, seedsMax: seeds } = mutant
    const result = await tried({ edits: editsOf(mutant), breaks, exposure, seedStart, seeds }, signal)
    if (result === undefined) return
    tries += 1
    const seconds = `${((performance.now() - begin) / 1_000).toFixed(1)} s`
    if (typeof result === 'string' || result.found === undefined) failures += 1
    print(`${mutant.name.padEnd(width)}  ${verdict(mutant, result).padEnd(22)}${seconds.padStart(8)}`)
    if (typeof result === 'string') return
    const key = JSON.stringify([exposure, seedStart])
    lengths.set(key, { exposure, seedStart, seeds: Math.max(lengths.get(key)?.seeds ?? 0, result.seeds) })
  })
  await inTurns([...lengths.values()], workers, async ({ exposure, seedStart, seeds }) => {
    const result = await tried({ edits: [], breaks: [], exposure, seedStart, seeds }, signal)
    if (result === undefined || (typeof result !== 'string' && result.found === undefined)) return
    failures += 1
    const text = typeof result === 'string' ? result : describe(result)
    print(`the core as it is, ${JSON.stringify(exposure)}: ${text}`)
  })
  if (signal?.aborted === true) {
    print(`interrupted: ${tries} of ${chosen.length} bugs were tried, ${failures} failures`)
    return failures === 0 ? 2 : 1
  }
  const seeds = [...lengths.values()].reduce((sum, site) => sum + site.seeds, 0)
  print(`${chosen.length} bugs, ${failures} failures; the core as it is was run over the same ${seeds} seeds`)
  return failures === 0 ? 0 : 1
}

function verdict({ firstSeed = 1 }: Mutant, result: TrialResult | string): string {
  if (typeof result === 'string') return `FAILED     ${result}`
  if (result.found !== undefined) return `${result.found.invariant.padEnd(11)}${firstSeed + result.seeds - 1}`
  const accident =
    result.accident === undefined ? '' : `, but for ${describe({ ...result, found: result.accident })}`
  return `SURVIVED   ${result.seeds} seeds${accident}`
}

function describe({ seeds, found }: TrialResult): string {
  return found === undefined ? '' : `${found.invariant} after ${seeds} seeds: ${found.text}`
}

/**
 * A thread of its own for each trial: modules are loaded once for each thread. The error's text where it fails;
 * undefined if `signal` ended it.
 */
async function tried(trial: Trial, signal?: AbortSignal): Promise<TrialResult | string | undefined> {
  if (signal?.aborted === true) return undefined
  const worker = new Worker(new URL('try-mutant.ts', import.meta.url), {
    workerData: { ...trial },
  })
  return new Promise((resolve) => {
    // In the thread's processor time, since the trials may get only what labs leave.
    let [usedMs, seedBeganMs] = [0, 0]
    const check = async (): Promise<void> => {
      const { user, system } = await worker.cpuUsage()
      usedMs = (user + system) / 1_000
      if (usedMs - seedBeganMs < seedMaxMs) return
      resolve(`a seed without an end after ${seedMaxMs / 1_000} s`)
      await worker.terminate()
    }
    // A thread that has just ended has no usage.
    const timer = setInterval(() => void check().catch(() => undefined), 1_000)
    worker.on('message', (word: TrialResult | typeof seedEnded) => {
      if (word === seedEnded) seedBeganMs = usedMs
      else resolve(word)
    })
    worker.once('error', (error) => resolve(error instanceof Error ? error.message : String(error)))
    void untilExit(worker, signal).then(() => {
      clearInterval(timer)
      resolve(signal?.aborted === true ? undefined : 'the thread ended without a word')
    })
  })
}

/** Works on the items, at most `atOnce` of them at the same time. */
async function inTurns<T>(
  items: readonly T[],
  atOnce: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const rest = [...items]
  const loop = async (): Promise<void> => {
    for (let item = rest.shift(); item !== undefined; item = rest.shift()) await work(item)
  }
  await Promise.all(Array.from({ length: atOnce }, loop))
}
