import { existsSync, readFileSync } from 'node:fs'
import os from 'node:os'
import { basename, extname } from 'node:path'
import { parseArgs } from 'node:util'
import { lackingCoverage, requirementOf } from '../checkers/required.ts'
import { errorText, MusterError } from '../../src/errors/index.ts'
import { runMutants } from '../mutants/run-mutants.ts'
import type { Preset } from '../plan/fault-classes.ts'
import { presets } from '../plan/fault-classes.ts'
import { generatePlan } from '../plan/generate.ts'
import { planSchema } from '../plan/plan.ts'
import { loadScenario } from '../scenarios/load.ts'
import { formatReport, runScenario } from '../scenarios/run.ts'
import { scenarioPlan } from '../scenarios/to-plan.ts'
import { runBulk } from './bulk.ts'
import { quantileMs } from './distribution.ts'
import { keep, keepShrunk } from './failures.ts'
import { simulate } from './simulate.ts'
import { seconds, tell } from './story.ts'
import type { BulkSetting, Tally } from './tally.ts'

const help = `npm run sim -- [options]
Without options: 1000 runs of five machines with hostile faults. Ctrl-C ends them and keeps what was counted.

  --nodes N --seeds N [--seed-start S] [--faults NAME] [--expect N|auto] [--minutes M] [--workers N]
  --replay SEED|FILE                         one run again, with what happened in it
  --mutants [--only NAME]                    seeded bugs: each must be caught
  --scenario FILE [--seeds N]                a scenario file

faults: ${presets.join(', ')}
Exit code 1: a promise was broken; the shrunk plan is on disk and the command to replay it is printed. Or: so many seeds
must meet what checkers/required.ts names for their preset, and did not.
Exit code 2: the options are wrong, or some seeds were not counted, which are named. Exit code 4: a scenario file cannot
be run.
Ctrl-C and SIGTERM end a run early, and it is judged by what it has counted: exit code 1 if that shows a failure; else 2
with --scenario and --mutants, which ask for all their runs, and 0 without. Of a replay nothing is kept.`

const options = {
  nodes: { type: 'string' },
  seeds: { type: 'string' },
  'seed-start': { type: 'string', default: '1' },
  faults: { type: 'string' },
  expect: { type: 'string' },
  minutes: { type: 'string' },
  workers: { type: 'string', default: String(os.availableParallelism()) },
  replay: { type: 'string' },
  mutants: { type: 'boolean' },
  only: { type: 'string' },
  scenario: { type: 'string' },
  help: { type: 'boolean' },
} as const

const { values } = readArguments()

const signals = ['SIGINT', 'SIGTERM'] as const
const stopping = new AbortController()
const stop = (): void => stopping.abort()
// What was counted until then is the result. Not `once`: with some shells npm sends every Ctrl-C a second time.
for (const signal of signals) process.on(signal, stop)

process.exitCode = await main().catch((error: unknown) => {
  process.stderr.write(`${errorText(error)}\n`)
  return error instanceof MusterError ? error.exitCode : 2
})

/** The options; an unknown one ends the program with one sentence and exit code 2. */
function readArguments() {
  try {
    return parseArgs({ options })
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`)
    process.exit(2)
  }
}

/** From now on a signal ends the program at once: there is nothing left to keep. */
function endAtSignal(): void {
  for (const signal of signals) process.off(signal, stop)
}

async function main(): Promise<number> {
  if (values.help === true) return say(help)
  const seedStart = whole('seed-start')
  const workers = whole('workers')
  if (workers === 0) throw new Error('--workers needs at least 1: no thread runs nothing')
  if (values.mutants === true) {
    return runMutants({
      ...(values.only === undefined ? {} : { only: values.only }),
      workers,
      signal: stopping.signal,
    })
  }
  if (values.scenario !== undefined) return scenario(values.scenario, seedStart)
  if (values.replay !== undefined) return replay(values.replay)
  return bulk(seedStart, workers)
}

async function scenario(file: string, seedStart: number): Promise<number> {
  const foreign = (['replay', 'nodes', 'faults', 'expect', 'minutes'] as const).find(
    (name) => values[name] !== undefined,
  )
  if (foreign !== undefined)
    throw new Error(`--${foreign} does not go with --scenario: one seed again is --seed-start S --seeds 1`)
  const seeds = values.seeds === undefined ? {} : { seeds: atLeastOne(whole('seeds')) }
  let toldAt = performance.now()
  const report = await runScenario(file, {
    seedStart,
    stop: () => stopping.signal.aborted,
    ...seeds,
    onRun: (runs, of) => {
      if (performance.now() < toldAt + 10_000) return
      toldAt = performance.now()
      process.stderr.write(`${runs} of ${of} runs\n`)
    },
  })
  say(formatReport(report))
  const failures = report.claims.flatMap(({ text, failures: all }) =>
    all.map(({ seed, why }) => ({ seed, text: `${text}: ${why}` })),
  )
  const seed = failures.length === 0 ? seedStart : Math.min(...failures.map((one) => one.seed))
  const plan = scenarioPlan(loadScenario(file), seed)
  const name = basename(file, extname(file))
  // Only a broken promise is shrunk. An expectation speaks of this site and its timeline, so that a smaller plan would
  // fail it for another reason.
  if (report.claims.at(-1)?.failures[0]?.seed === seed) await keepShrunk(plan, name, stopping.signal)
  else if (failures.length > 0) keep(plan, name)
  if (report.passed) return 0
  return failures.length === 0 && report.missing > 0 ? 2 : 1
}

async function bulk(seedStart: number, workers: number): Promise<number> {
  const setting = settingOf()
  const seeds = atLeastOne(whole('seeds', 1_000))
  let told = 0
  const tally = await runBulk({
    ...setting,
    seeds,
    seedStart,
    workers,
    signal: stopping.signal,
    onProgress: ({ runs, wallMs, violations }) => {
      if (wallMs < told + 10_000) return
      told = wallMs
      const found = violations.length === 0 ? '' : `; violations: ${violations.length}`
      const perMinute = Math.round((runs * 60_000) / wallMs)
      process.stderr.write(`${runs} of ${seeds} runs, ${perMinute} a minute${found}\n`)
    },
  })
  say(report(tally))
  const first = tally.violations[0]
  if (first === undefined) {
    const isLacking = lacks(setting, tally)
    if (tally.failures.length > 0) return 2
    return isLacking ? 1 : 0
  }
  const plan = generatePlan({ ...setting, seed: first.seed })
  say('')
  await keepShrunk(plan, `${first.invariant}-${setting.faults}-${setting.nodes}`, stopping.signal)
  return 1
}

/** Whether the runs lack something that must happen in them. Prints the result. */
function lacks(setting: BulkSetting, { runs, coverage }: Tally): boolean {
  const requirement = requirementOf(setting)
  if (requirement === undefined) return false
  const never = lackingCoverage(requirement, runs, coverage)
  if (never === undefined) {
    say(`  not enough seeds to require what must happen in ${requirement.seeds}`)
    return false
  }
  if (never.length === 0) {
    say(`  all ${requirement.names.length} things that must happen in ${requirement.seeds} seeds did`)
    return false
  }
  say(`  the world is too kind, these runs prove nothing. Never happened: ${never.join(', ')}`)
  return true
}

function replay(what: string): number {
  if (!existsSync(what) && !/^\d+$/.test(what))
    throw new Error(`--replay needs a seed or a file of a plan: there is no ${what}`)
  endAtSignal()
  const plan = existsSync(what)
    ? planSchema.parse(JSON.parse(readFileSync(what, 'utf8')))
    : generatePlan({ ...settingOf(), seed: whole('replay') })
  const { result, trace } = simulate(plan, { record: true })
  for (const event of trace?.events ?? []) {
    const { node, text } = tell(event)
    say(`${time(event.at)}  ${node < 0 ? text : `machine ${node}: ${text}`}`)
  }
  const { events, virtualMs, digest, excused } = result
  say(`seed ${plan.seed}: ${events} events in ${time(virtualMs).trim()} of virtual time, digest ${digest}`)
  if (excused !== '' && plan.core.length > 0) say(`nothing was asked of liveness: ${excused}`)
  for (const { invariant, at, node, text } of result.violations) {
    say(`${time(at)}  ${invariant} broken at machine ${node}: ${text}`)
  }
  return result.violations.length === 0 ? 0 : 1
}

function report(tally: Tally): string {
  const perMinute = Math.round((tally.runs * 60_000) / Math.max(1, tally.wallMs))
  const lines = [
    `${tally.name}: ${tally.interrupted ? `interrupted after ${tally.runs} seeds, from ${tally.firstSeed} on` : `seeds ${tally.firstSeed} to ${tally.firstSeed + tally.runs - 1}`}`,
    `  runs ${tally.runs}, ${perMinute} a minute; events ${tally.events}; virtual time ${(tally.virtualMs / 3_600_000).toFixed(1)} h`,
    `  outside the premise ${tally.outsidePremise}, of which forked ${tally.forksOutsidePremise}; excused from liveness ${tally.excused}`,
  ]
  for (const [name, times] of Object.entries(tally.formation)) {
    const at = [0.5, 0.9, 0.99].map((share) => seconds(quantileMs(times, share)))
    lines.push(`  ${name}: p50 ${at[0]}, p90 ${at[1]}, p99 ${at[2]}; in ${times.count} of ${tally.runs} runs`)
  }
  const covered = Object.entries(tally.coverage).map(([name, count]) => `${name} ${count}`)
  lines.push(`  coverage: ${covered.join(', ')}`)
  for (const { seed, invariant, text, replay: again } of tally.violations.slice(0, 20)) {
    lines.push(`  ${invariant} broken, seed ${seed}: ${text}`, `    ${again}`)
  }
  for (const failure of tally.failures) lines.push(`  not counted: ${failure}`)
  lines.push(`  violations: ${tally.violations.length}`)
  return lines.join('\n')
}

function settingOf(): BulkSetting {
  const faults = (values.faults ?? 'hostile') as Preset
  if (faults === 'beyond-premise' && whole('nodes', 5) % 2 === 0)
    throw new Error(
      '--faults beyond-premise needs an odd number of machines: only then can both sides have a quorum',
    )
  if (!presets.includes(faults)) throw new Error(`--faults is one of ${presets.join(', ')}, not ${faults}`)
  return {
    nodes: whole('nodes', 5),
    faults,
    ...(values.expect === undefined ? {} : { expect: values.expect === 'auto' ? 'auto' : whole('expect') }),
    ...(values.minutes === undefined ? {} : { minutes: minutes(values.minutes) }),
  }
}

type Numeric = 'nodes' | 'seeds' | 'seed-start' | 'expect' | 'workers' | 'replay'

function whole(flag: Numeric, otherwise?: number): number {
  const text = values[flag]
  if (text === undefined && otherwise !== undefined) return otherwise
  if (text === undefined || !/^\d+$/.test(text))
    throw new Error(`--${flag} needs a whole number, not ${text}`)
  return Number(text)
}

function atLeastOne(seeds: number): number {
  if (seeds === 0) throw new Error('--seeds needs at least 1: no run shows nothing')
  return seeds
}

function minutes(text: string): number {
  const value = Number(text)
  if (!Number.isFinite(value) || value <= 0) throw new Error(`--minutes needs a number above 0, not ${text}`)
  return value
}

function time(ms: number): string {
  return `${(ms / 1_000).toFixed(3).padStart(9)} s`
}

function say(text: string): number {
  process.stdout.write(`${text}\n`)
  return 0
}
