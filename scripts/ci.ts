// `.ci/run` runs this once the packages are installed. Every run does the same, and every part runs even if an earlier one
// failed. A test that is skipped, or that the deadline ends, counts as failed. The last line counts all tests.
import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { requirementOf } from '../simulations/checkers/required.ts'

/** The part of vitest's JSON report that is counted. */
interface Report {
  readonly numPassedTests: number
  readonly testResults: readonly {
    readonly name: string
    readonly status: string
    /** Why the file failed as a whole. */
    readonly message: string
    readonly assertionResults: readonly {
      readonly status: string
      readonly fullName: string
      readonly failureMessages: readonly string[]
    }[]
  }[]
}

/** Whatever still runs this many seconds after the start is ended and fails, so that a hang still gives a report. */
const deadlineSeconds = 5_300

/** `.ci/run` passes the number of seconds that it took to install the packages. */
const startedAt = performance.now() - Number(process.argv[2] ?? 0) * 1_000
const directory = mkdtempSync(join(tmpdir(), 'muster-ci-'))
const failed: string[] = []
let passed = 0
let reports = 0

// A directory only for the machines of this run, because other machines may run here.
process.env['MUSTER_VM_DIRECTORY'] = join(directory, 'vm')
try {
  await Promise.all([runTimed(), runSearches()])
} finally {
  // A test that was ended may leave its machine running.
  await run('vm down', ['npm', 'run', '-s', 'vm', '--', 'down', '--all'])
  rmSync(directory, { recursive: true, force: true })
}
// Repeated, because the output of a failed part may be thousands of lines above.
if (failed.length > 0) process.stdout.write(`\nFailed:\n${failed.map((text) => `  ${text}\n`).join('')}`)
process.stdout.write(`\n${passed} passed, ${failed.length} failed\n`)
process.exitCode = failed.length === 0 && passed > 0 ? 0 : 1

/**
 * What runs against the clock, one part at a time. An emulated machine needs most of a core merely to keep up with its
 * own timers: beside the lab it does not end in time.
 */
async function runTimed(): Promise<void> {
  await runCheck('images', ['node', 'scripts/build-test-images.ts', 'a', 'b', 'panics'])
  await runTests('test:vm', ['npm', 'run', 'test:vm', '--', 'test/vm/life.vm.ts'])
  await runTests('test', ['npm', 'test', '--'])
  await runTests('test:lab', ['npm', 'run', 'test:lab', '--', '--project=beside', '--project=alone'])
}

/** These only compute, so they run at low priority, on the core that the emulated machine leaves free. */
async function runSearches(): Promise<void> {
  const nice = ['nice', '-n', '19']
  await runCheck('check', [...nice, 'npm', 'run', 'check'])
  const node = [...nice, 'env', `NODE_COMPILE_CACHE=${join(directory, 'compiled')}`, 'node']
  // Always the same seeds, and enough of them for the coverage rule.
  const seeds = String(requirementOf({ nodes: 5, faults: 'hostile' })?.seeds)
  await runCheck('hostile seeds', [...node, 'simulations/run/main.ts', '--seeds', seeds])
  const disasters = ['--faults', 'disasters', '--nodes', '3', '--seeds', '60']
  await runCheck('disasters', [...node, 'simulations/run/main.ts', ...disasters])
  await runCheck('clocks', [
    ...node,
    'simulations/run/main.ts',
    '--faults',
    'clocks',
    '--nodes',
    '3',
    '--seeds',
    '60',
  ])
  await runCheck('nat', [...node, 'simulations/run/main.ts', '--faults', 'nat', '--seeds', '100'])
  await runCheck('explorer', [...node, 'simulations/explore/main.ts'])
  await runCheck('seeded bugs', [...node, 'simulations/run/main.ts', '--mutants'])
}

/** Runs a command that counts as one test. */
async function runCheck(name: string, argv: readonly string[]): Promise<void> {
  const { code, output } = await run(name, argv)
  const end = output.trimEnd().split('\n').slice(-8).join('\n    ')
  if (code === 0) passed += 1
  else failed.push(`${name}: exit code ${code ?? 'unknown'}\n    ${end}`)
}

/** Runs vitest and counts each test. */
async function runTests(name: string, argv: readonly string[]): Promise<void> {
  const file = join(directory, `report-${++reports}.json`)
  const { code, output } = await run(name, [
    ...argv,
    '--reporter=default',
    '--reporter=json',
    `--outputFile.json=${file}`,
  ])
  const report = readReport(file)
  const failures = report === undefined ? ['no report'] : report.testResults.flatMap(failuresOf)
  failures.push(...unhandledErrorsIn(output))
  if (code !== 0 && failures.length === 0) failures.push(`exit code ${code ?? 'unknown'}, but no test failed`)
  passed += report?.numPassedTests ?? 0
  failed.push(...failures.map((text) => `${name}: ${withoutLibraries(text)}`))
}

/** What was thrown outside any test. vitest prints it, and leaves it out of the JSON report. */
function unhandledErrorsIn(output: string): string[] {
  const section = /Vitest caught \d+ unhandled error[\s\S]*?(?= Test Files |$)/.exec(
    stripVTControlCharacters(output),
  )
  return section === null ? [] : [section[0].split('\n').filter(Boolean).slice(0, 60).join('\n')]
}

function failuresOf({ name, status, message, assertionResults }: Report['testResults'][number]): string[] {
  const failures = assertionResults
    .filter((test) => test.status !== 'passed')
    .map(
      (test) =>
        `${test.fullName}\n${test.status === 'failed' ? test.failureMessages.join('\n') : 'did not run'}`,
    )
  return status === 'failed' && message !== '' ? [`${basename(name)}\n${message}`, ...failures] : failures
}

/** The message of an error, indented, with only those lines of its stack that are the project's own. */
function withoutLibraries(text: string): string {
  const lines = text.trimEnd().split('\n')
  return lines.filter((line) => !/^ +at .*(node_modules|node:|new Promise)/.test(line)).join('\n    ')
}

/** Runs a command, and prints its output when it has ended. The exit code is undefined if a signal ended it. */
async function run(
  name: string,
  argv: readonly string[],
): Promise<{ code: number | undefined; output: string }> {
  process.stdout.write(`\n== ${name} begins\n`)
  const beganAt = performance.now()
  const secondsLeft = Math.max(10, deadlineSeconds - (beganAt - startedAt) / 1_000).toFixed(0)
  // `timeout` exits with 124 even if the command answers its signal with success, as the simulator does.
  const child = spawn('timeout', ['--kill-after=30', secondsLeft, ...argv], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  const code = await new Promise<number | undefined>((resolve) => {
    child.on('error', () => resolve(1))
    child.on('close', (status) => resolve(status ?? undefined))
  })
  const seconds = ((performance.now() - beganAt) / 1_000).toFixed(0)
  process.stdout.write(`${output}== ${name}: ${code === 0 ? 'ok' : 'FAILED'} after ${seconds} s\n`)
  return { code, output }
}

function readReport(file: string): Report | undefined {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as Report
  } catch {
    return undefined
  }
}
