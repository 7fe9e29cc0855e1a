import { spawn, spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Part, toolsFor } from './parts.ts'
import { failuresIn, inShort, readReport } from './report.ts'
import { schedule } from './schedule.ts'

const logs = '.cache/ci'

interface Outcome {
  readonly name: string
  readonly verdict: string
  readonly passed: number
  readonly failures: readonly string[]
}

interface Run {
  readonly directory: string
  /** Whatever still runs this many seconds after the start is ended and fails, so that a hang still gives a report. */
  readonly deadlineSeconds: number
  readonly signal: AbortSignal
}

/**
 * Installs the tools of these parts and runs them side by side, each even if another has failed. A test that is skipped,
 * or that the deadline ends, counts as failed. The last line counts all tests. Returns whether all have passed.
 */
export async function runParts(parts: readonly Part[], deadlineSeconds: number): Promise<boolean> {
  const interrupted = new AbortController()
  const run = {
    directory: mkdtempSync(join(tmpdir(), 'muster-ci-')),
    deadlineSeconds,
    signal: interrupted.signal,
  }
  const outcomes: Outcome[] = []
  const play = async (part: Part): Promise<void> => {
    if (!run.signal.aborted) outcomes.push(await runPart(part, run))
  }
  mkdirSync(logs, { recursive: true })
  // A directory only for the machines of this run, because other machines may run here.
  process.env['MUSTER_VM_DIRECTORY'] = join(run.directory, 'vm')
  process.env['MUSTER_TEST_TIME_FACTOR'] ??= '3'
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupted.abort())
  try {
    const tools = toolsFor(parts)
    if (tools !== undefined) await play(tools)
    await schedule(parts, availableParallelism(), play)
  } finally {
    // A test that was ended may leave its machine running.
    spawnSync(process.execPath, ['src/cli/main.ts', 'vm', 'down', '--all'], { timeout: 60_000 })
    rmSync(run.directory, { recursive: true, force: true })
  }
  return summarise(outcomes) && !run.signal.aborted
}

function summarise(outcomes: readonly Outcome[]): boolean {
  const failed = outcomes.flatMap(({ failures }) => failures)
  const passed = outcomes.reduce((sum, outcome) => sum + outcome.passed, 0)
  // Repeated, because the output of a failed part may be thousands of lines above.
  if (failed.length > 0) console.log(`\nFailed:\n${failed.join('\n')}`)
  console.log(`\n${outcomes.map(({ verdict }) => verdict).join('\n')}`)
  console.log(`${(performance.now() / 60_000).toFixed(1)} minutes in all`)
  if (failed.length > 0) {
    const names = outcomes.filter(({ failures }) => failures.length > 0).map(({ name }) => name)
    console.log(`\nIn short:\n${inShort(failed)}\n\nTo run them again, name these parts: ${names.join(' ')}`)
  }
  console.log(`\n${passed} passed, ${failed.length} failed`)
  return failed.length === 0 && passed > 0
}

/** Prints a part's output, its failures and its time as soon as it has ended. */
async function runPart({ name, argv, files }: Part, run: Run): Promise<Outcome> {
  const log = join(logs, `${name}.log`)
  const json = join(run.directory, `${name}.json`)
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${json}`]
  console.log(`== ${name} begins; follow it in ${log}`)
  const beganAt = performance.now()
  const code = await execute(files === undefined ? argv : [...argv, ...reporters], log, run)
  const seconds = ((performance.now() - beganAt) / 1_000).toFixed(0)

  const output = readFileSync(log, 'utf8').trimEnd()
  const report = readReport(json)
  const failures = report === undefined ? [] : failuresIn(report, output)
  const isComplete = code === 0 && (files === undefined || report !== undefined)
  if (!isComplete && failures.length === 0)
    failures.push([`ended with ${code}`, ...output.split('\n').slice(-12)].join('\n    '))
  const lines = failures.map((text) => `  ${name}: ${text}`)
  const verdict = `${lines.length === 0 ? 'ok    ' : 'FAILED'} ${name.padEnd(28)}${seconds.padStart(5)} s`
  console.log([output, `== ${verdict}`, ...lines, ''].join('\n'))
  return { name, verdict, passed: report?.numPassedTests ?? (isComplete ? 1 : 0), failures: lines }
}

/** Runs a command in a session of its own. Resolves to its exit code, or to what else has ended it. */
function execute(argv: readonly string[], log: string, run: Run): Promise<number | string> {
  const secondsLeft = Math.max(10, run.deadlineSeconds - performance.now() / 1_000).toFixed(0)
  const output = openSync(log, 'w')
  // `timeout` exits with 124 even if the command answers its signal with success, as the simulator does.
  const child = spawn('timeout', ['--kill-after=30', secondsLeft, ...argv], {
    stdio: ['ignore', output, output],
    detached: true,
    signal: run.signal,
  })
  closeSync(output)
  return new Promise((resolve) => {
    child.on('error', ({ message }) => resolve(message))
    child.on('close', (code, signal) => resolve(code ?? String(signal)))
  })
}
