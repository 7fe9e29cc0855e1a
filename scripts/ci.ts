// `.ci/run [PART…]` and `npm run test:long -- [--k3s PATH] [--list] [--rerun] [PART…]`. A part may be a pattern, such as
// 'lab-*'. Every part runs even if an earlier one failed. A test that is skipped, or that the deadline ends, counts as
// failed. The last line counts all tests.
import { spawn, spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, matchesGlob } from 'node:path'
import { parseArgs } from 'node:util'
import { ciSearches, ciStages, longParts, type Part, realK3sParts, type Stage } from './ci/parts.ts'
import { failuresIn, inShort, readReport } from './ci/report.ts'
import { Results } from './ci/results.ts'

const { values, positionals: wanted } = parseArgs({
  options: {
    long: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
    rerun: { type: 'boolean', default: false },
    k3s: { type: 'string' },
  },
  allowPositionals: true,
})
const stages: readonly Stage[] = [
  ...(values.long ? [[longParts]] : ciStages),
  [values.k3s === undefined ? [] : realK3sParts(values.k3s)],
]
const searches = values.long ? [] : ciSearches
const all = [...stages.flat(2), ...searches]
const unknown = wanted.filter((pattern) => !all.some(({ name }) => matchesGlob(name, pattern)))
if (unknown.length > 0) {
  console.error(`no such part: ${unknown.join(', ')}; there are: ${all.map(({ name }) => name).join(', ')}`)
  process.exit(2)
}
const chosen = all.filter(
  ({ name }) => wanted.length === 0 || wanted.some((pattern) => matchesGlob(name, pattern)),
)
const results = values.long ? new Results('.') : undefined
const due = chosen.filter((part) => values.rerun || results?.hasPassed(part) !== true)
if (values.list || due.length === 0) {
  for (const part of chosen) console.log(results?.describe(part) ?? part.name)
  reportProgress()
  process.exit(0)
}

/** Whatever still runs this many seconds after the start is ended and fails, so that a hang still gives a report. */
const deadlineSeconds = values.long ? 172_800 : 5_280

const logs = '.cache/ci'
const directory = mkdtempSync(join(tmpdir(), 'muster-ci-'))
const interrupted = new AbortController()
const verdicts: string[] = []
const failed: string[] = []
let passed = 0

mkdirSync(logs, { recursive: true })
// A directory only for the machines of this run, because other machines may run here.
process.env['MUSTER_VM_DIRECTORY'] = join(directory, 'vm')
process.env['MUSTER_TEST_TIME_FACTOR'] ??= '3'
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupted.abort())
try {
  await Promise.all([runStages(), runLane(searches)])
} finally {
  // A test that was ended may leave its machine running.
  spawnSync(process.execPath, ['src/cli/main.ts', 'vm', 'down', '--all'], { timeout: 60_000 })
  rmSync(directory, { recursive: true, force: true })
}
// Repeated, because the output of a failed part may be thousands of lines above.
if (failed.length > 0) console.log(`\nFailed:\n${failed.join('\n')}`)
console.log(`\n${verdicts.join('\n')}\n${(performance.now() / 60_000).toFixed(1)} minutes in all`)
if (failed.length > 0) console.log(`\nIn short:\n${inShort(failed)}`)
reportProgress()
console.log(`\n${passed} passed, ${failed.length} failed`)
process.exitCode = failed.length === 0 && passed > 0 && !interrupted.signal.aborted ? 0 : 1

function reportProgress(): void {
  if (results === undefined) return
  const count = all.filter((part) => results.hasPassed(part)).length
  console.log(`${count} of ${all.length} parts have passed on this code.`)
  if (values.k3s === undefined) console.log('Not counted: the labs with a real k3s. Pass --k3s PATH.')
}

async function runStages(): Promise<void> {
  for (const lanes of stages) await Promise.all(lanes.map(runLane))
}

async function runLane(parts: readonly Part[]): Promise<void> {
  for (const part of parts) {
    if (interrupted.signal.aborted) return
    if (due.includes(part)) await runPart(part)
  }
}

/** Prints a part's output, its failures and its time as soon as it has ended. */
async function runPart(part: Part): Promise<void> {
  const { name, argv, files } = part
  const log = join(logs, `${name}.log`)
  const json = join(directory, `${name}.json`)
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${json}`]
  console.log(`== ${name} begins; follow it in ${log}`)
  const beganAt = performance.now()
  const code = await run(files === undefined ? argv : [...argv, ...reporters], log)
  const seconds = ((performance.now() - beganAt) / 1_000).toFixed(0)

  const output = readFileSync(log, 'utf8').trimEnd()
  const report = readReport(json)
  const failures = report === undefined ? [] : failuresIn(report, output, files ?? [])
  const isComplete = code === 0 && (files === undefined || report !== undefined)
  if (!isComplete && failures.length === 0)
    failures.push([`ended with ${code}`, ...output.split('\n').slice(-12)].join('\n    '))
  const lines = failures.map((text) => `  ${name}: ${text}`)
  const verdict = `${lines.length === 0 ? 'ok    ' : 'FAILED'} ${name.padEnd(28)}${seconds.padStart(5)} s`
  passed += report?.numPassedTests ?? (isComplete ? 1 : 0)
  failed.push(...lines)
  verdicts.push(verdict)
  if (!interrupted.signal.aborted) results?.save(part, lines.length === 0, Number(seconds))
  console.log([output, `== ${verdict}`, ...lines, ''].join('\n'))
}

/** Runs a command in a session of its own. Resolves to its exit code, or to what else has ended it. */
function run(argv: readonly string[], log: string): Promise<number | string> {
  const secondsLeft = Math.max(10, deadlineSeconds - performance.now() / 1_000).toFixed(0)
  const output = openSync(log, 'w')
  // `timeout` exits with 124 even if the command answers its signal with success, as the simulator does.
  const child = spawn('timeout', ['--kill-after=30', secondsLeft, ...argv], {
    stdio: ['ignore', output, output],
    detached: true,
    signal: interrupted.signal,
  })
  closeSync(output)
  return new Promise((resolve) => {
    child.on('error', ({ message }) => resolve(message))
    child.on('close', (code, signal) => resolve(code ?? String(signal)))
  })
}
