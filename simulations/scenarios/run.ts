import { setImmediate } from 'node:timers/promises'
import { nodeStatus } from '../../src/agent/status.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import type { Plan } from '../plan/plan.ts'
import { simulate } from '../run/simulate.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'
import type { Claim, HostLook, Look } from './claims.ts'
import { judgeClaim, readClaim, silent } from './claims.ts'
import { loadScenario } from './load.ts'
import type { Scenario } from './schema.ts'
import { scenarioPlan } from './to-plan.ts'

/** How often machines are looked at. */
const pollEveryMs = 250
/** Number of seeds if the file does not say it. */
const seedsDefault = 10

/** The result of one expectation, over all runs. */
export interface ClaimReport {
  readonly text: string
  readonly runs: number
  /** Runs in which it did not hold, and what was seen there. */
  readonly failures: readonly { readonly seed: number; readonly why: string }[]
}

/** The result of a scenario. */
export interface ScenarioReport {
  readonly name: string
  /** Whether all expectations held, in all runs that were asked for. */
  readonly passed: boolean
  /** Runs that were not made because the user stopped it. */
  readonly missing: number
  /** The file's expectations in order; the simulator's own check of safety comes last. */
  readonly claims: readonly ClaimReport[]
}

/** How a scenario is run in the simulator. */
export interface ScenarioOptions {
  /** First seed; default 1. */
  readonly seedStart?: number
  /** Runs, instead of the number in the file. */
  readonly seeds?: number
  /** Asked between runs whether to stop. The report then has what was seen so far. */
  readonly stop?: () => boolean
  /** Called after each run with the number of runs so far. */
  readonly onRun?: (runs: number, of: number) => void
}

/** Runs a scenario file in the simulator. Throws ERR_SCENARIO_INVALID. */
export async function runScenario(path: string, options: ScenarioOptions = {}): Promise<ScenarioReport> {
  return simulateScenario(loadScenario(path), options)
}

/**
 * Runs a scenario once for each seed, and judges its expectations and the promises of the protocol. Signals and timers
 * are handled between runs.
 */
export async function simulateScenario(
  scenario: Scenario,
  options: ScenarioOptions = {},
): Promise<ScenarioReport> {
  const { seedStart = 1, seeds = scenario.seeds ?? seedsDefault } = options
  const reports = [...scenario.expect, 'no promise of the protocol is broken'].map((text) => ({
    text,
    runs: 0,
    failures: [] as { seed: number; why: string }[],
  }))
  let made = 0
  for (; made < seeds && options.stop?.() !== true; made++) {
    const seed = seedStart + made
    const { looks, violations } = watchSite(scenarioPlan(scenario, seed))
    for (const [index, report] of reports.entries()) {
      const isPromise = index === scenario.expect.length
      // A broken promise ends the run, so the other expectations cannot be judged.
      if (violations !== '' && !isPromise) continue
      const why = isPromise ? violations : judgeClaim(readClaim(report.text) as Claim, looks)
      report.runs += 1
      if (why !== '') report.failures.push({ seed, why })
    }
    options.onRun?.(made + 1, seeds)
    await setImmediate()
  }
  return {
    name: scenario.name,
    passed: made === seeds && reports.every(({ runs, failures }) => runs > 0 && failures.length === 0),
    missing: seeds - made,
    claims: reports,
  }
}

/** Runs a plan, and returns what its machines report until the horizon and which promises were broken. */
function watchSite(plan: Plan): { readonly looks: readonly Look[]; readonly violations: string } {
  const looks: Look[] = []
  /** A machine whose agent has done nothing since the last observation reports the same again. */
  const former: { readonly core: unknown; readonly turns: number; readonly look: HostLook | undefined }[] = []
  const look = (machine: Machine): HostLook | undefined => {
    const { index, core, turns, isPaused } = machine
    if (isPaused) return silent
    const known = former[index]
    if (known?.core === core && known?.turns === turns) return known?.look
    const now = { core, turns, look: lookAt(machine) }
    former[index] = now
    return now.look
  }
  const at = ({ timeline, machines }: World): void =>
    void looks.push({ atMs: timeline.now, hosts: machines.map(look) })
  const { violations } = simulate(plan, { look: { everyMs: pollEveryMs, at } }).result
  return { looks, violations: violations.map(({ invariant, text }) => `${invariant}: ${text}`).join('; ') }
}

function lookAt(machine: Machine): HostLook | undefined {
  const view = machine.core?.view()
  if (view === undefined) return undefined
  const around = { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }
  const { plan, assignment, waiting, conditions } = nodeStatus(view, around, new ConditionLog())
  return {
    clusterId: plan?.clusterId,
    isActive: plan?.phase === 'active',
    isReady: conditions.some(({ type, status }) => type === 'K3sReady' && status === 'true'),
    role: assignment?.role ?? '',
    waiting,
  }
}

/** The report as lines of text. */
export function formatReport(report: ScenarioReport): string {
  const lines = report.claims.map(({ text, runs, failures }) => {
    const head = `${failures.length === 0 ? 'ok    ' : 'FAILED'} ${text} (${runs - failures.length} of ${runs} runs)`
    const [first] = failures
    return first === undefined ? head : `${head}\n       seed ${first.seed}: ${first.why}`
  })
  const ended = report.missing === 0 ? '' : `interrupted, ${report.missing} runs were not made; `
  return `${report.name}: ${ended}${verdictOf(report)}\n${lines.join('\n')}\n`
}

function verdictOf({ passed, missing, claims }: ScenarioReport): string {
  if (passed) return 'passed'
  const hasFailed = claims.some(({ failures }) => failures.length > 0)
  return missing > 0 && !hasFailed ? 'nothing has failed so far' : 'failed'
}
