import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { requirementOf } from '../simulations/checkers/required.ts'

// `.ci/run` runs this once the packages are installed: the checks, the README's test command, the lab's tests, the
// searches, and as many machine tests as fit into the time: they take turns, and the commit decides who begins. Every
// part runs even if an earlier one failed. The last line counts all tests, and the lines before it name those that were
// skipped.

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

/** Seconds that the README's test command took on the reference machine, where the times below were measured too. */
const testSeconds = 417
/** A machine test starts only if it will probably end before this time, in seconds after the start. */
const limitSeconds = 2_640
/** Duration of the hostile seeds on both cores of the reference machine. The machine tests leave that much time. */
const hostileSeconds = 340
/** Whatever still runs at this time is ended, in seconds after the start: only a very slow machine comes so far. */
const endSeconds = 4_800
/**
 * Number of tests with one machine that run in parallel: beside the lab's tests, whose agents mostly wait, and after
 * them. Emulated machines fill a processor, one that hangs none.
 */
const lanes = { besideLab: 1, alone: 3 }

interface MachineTest {
  readonly file: string
  /** Part of the title of the only test to run. */
  readonly only?: string
  /** Duration on the reference machine, in parallel with other tests unless it runs alone. */
  readonly seconds: number
}

/** Has three machines, which use the whole of this one. So it comes last, and runs with every third commit. */
const siteTest: MachineTest = { file: 'test/vm/three-machines.vm.ts', seconds: 666 }

/** Three machines that start several times: too long for this run. */
const longTests: readonly string[] = ['test/vm/site-upgrade.vm.ts', 'test/vm/older-site.vm.ts']

/** Tests with one machine. */
const singleTests: readonly MachineTest[] = [
  { file: 'test/vm/life.vm.ts', seconds: 1_110 },
  { file: 'test/vm/bad-image.vm.ts', only: 'that hangs', seconds: 896 },
  { file: 'test/vm/power.vm.ts', seconds: 688 },
  { file: 'test/vm/media-left.vm.ts', seconds: 665 },
  { file: 'test/vm/recovery.vm.ts', seconds: 519 },
  { file: 'test/vm/erase.vm.ts', seconds: 460 },
  { file: 'test/vm/bad-image.vm.ts', only: 'whose k3s ends at once', seconds: 610 },
  { file: 'test/vm/bad-image.vm.ts', only: 'never gets onto the network', seconds: 609 },
]

interface Count {
  passed: number
  /** One text each, with the reason. */
  readonly failed: string[]
  readonly skipped: string[]
}

/** A number that differs from commit to commit. */
const turn = Number.parseInt(execFileSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8' }).slice(0, 8), 16)
const hasSiteTest = turn % 3 === 0

/** `.ci/run` passes the number of seconds that it took to install the packages. */
const startedAt = performance.now() - Number(process.argv[2] ?? 0) * 1_000
const directory = mkdtempSync(join(tmpdir(), 'muster-ci-'))
const count: Count = { passed: 0, failed: [], skipped: [] }
let reports = 0
/** How many times longer the parts take here and now than on the reference machine. */
let slowness = 1
try {
  // In parallel with the lab's tests, these few minutes would become many.
  await compute('check', ['npm', 'run', 'check'])
  const beganAt = secondsSinceStart()
  await runTests('test', ['npm', 'test', '--'])
  slowness = (secondsSinceStart() - beganAt) / testSeconds
  // A directory only for the machines of these tests, because other machines may run here.
  process.env['MUSTER_VM_DIRECTORY'] = join(directory, 'vm')
  // Not counted, because a machine test builds missing images itself.
  await run('images', ['node', 'scripts/build-test-images.ts'])
  const lab = runTests('test:lab', ['npm', 'run', 'test:lab', '--'], { beside: true })
  const searches = search()
  await Promise.all([lab, runSingleTests(lab)])
  // The searches only take what the machines leave, and may end after them.
  if (hasSiteTest) await runMachineTest(siteTest, true, limitSeconds - hostileSeconds * slowness)
  else count.skipped.push(`test:vm: ${siteTest.file} (it runs with every third commit)`)
  for (const file of longTests) count.skipped.push(`test:vm: ${file} (too long: npm run test:vm -- ${file})`)
  await searches
  // A test that was ended may leave its machines running.
  await run('test:vm: end every machine', ['npm', 'run', '-s', 'vm', '--', 'down', '--all'])
} finally {
  rmSync(directory, { recursive: true, force: true })
}
if (count.skipped.length > 0) {
  process.stdout.write(
    `\nSkipped, and not counted as passed:\n${count.skipped.map((name) => `  ${name}\n`).join('')}`,
  )
}
// Again, because the output of a failed part may be thousands of lines above.
if (count.failed.length > 0)
  process.stdout.write(`\nFailed:\n${count.failed.map((text) => `  ${text}\n`).join('')}`)
process.stdout.write(
  `\n${count.passed} passed, ${count.failed.length} failed, ${count.skipped.length} skipped\n`,
)
process.exitCode = count.failed.length === 0 && count.passed > 0 ? 0 : 1

/**
 * Runs a command that counts as one test. Exit code 1 is a failure; if it is another one because the total time is over,
 * the test counts as skipped.
 */
async function compute(name: string, argv: readonly string[], beside = false): Promise<void> {
  const code = await run(name, argv, beside)
  if (code === 0) count.passed += 1
  else if (code !== 1 && secondsSinceStart() >= endSeconds) count.skipped.push(`${name} (ended: no time)`)
  else count.failed.push(`${name}: exit code ${code ?? 'unknown'}`)
}

/** These only compute, so they run with low priority: other tests have time-outs. */
async function search(): Promise<void> {
  const node = ['nice', '-n', '19', 'node']
  // Always the same seeds, and enough of them for the rule of coverage.
  const seeds = String(requirementOf({ nodes: 5, faults: 'hostile' })?.seeds)
  await compute('hostile seeds', [...node, 'simulations/run/main.ts', '--seeds', seeds], true)
  await compute('explore', [...node, 'simulations/explore/main.ts'], true)
  // Fails if there is a seeded bug that no checker finds.
  await compute('mutants', [...node, 'simulations/run/main.ts', '--mutants'], true)
}

interface TestOptions {
  /** Runs only the tests with this text in their title. There must be at least one. */
  readonly only?: string | undefined
  readonly beside?: boolean
  /** If the run is ended because the total time is over, after less than this, it counts as skipped, not as failed. */
  readonly dueSeconds?: number
}

/** Runs vitest and counts each test. */
async function runTests(
  name: string,
  argv: readonly string[],
  { only = '', beside = false, dueSeconds = 0 }: TestOptions = {},
): Promise<boolean> {
  const beganAt = secondsSinceStart()
  // Each run has its own file, so that no report is taken for that of another run.
  const file = join(directory, `report-${++reports}.json`)
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${file}`]
  const ok = (await run(name, [...argv, ...reporters], beside)) === 0
  const report = readReport(file)
  const now = secondsSinceStart()
  if (!ok && now >= endSeconds && now - beganAt < dueSeconds) {
    count.skipped.push(`${name} ${only} (ended after ${((now - beganAt) / 60).toFixed(0)} min: no time)`)
    return false
  }
  if (report === undefined) {
    count.failed.push(`${name}: no report`)
    return false
  }
  const titles = report.testResults.flatMap(({ assertionResults }) =>
    assertionResults.map(({ fullName }) => fullName),
  )
  const failed: string[] = []
  if (!titles.some((title) => title.includes(only))) failed.push(`no test found (title: "${only}")`)
  count.passed += report.numPassedTests
  for (const { name: path, status: fileStatus, message, assertionResults } of report.testResults) {
    const failedBefore = failed.length
    for (const { status, fullName, failureMessages } of assertionResults) {
      if (status === 'failed') failed.push(`${fullName}\n${failureMessages.join('\n')}`)
      else if (status !== 'passed' && fullName.includes(only)) count.skipped.push(`${name}: ${fullName}`)
    }
    if (fileStatus === 'failed' && failed.length === failedBefore)
      failed.push(`${basename(path)}\n${message}`)
  }
  if (!ok && failed.length === 0) failed.push('exit code not 0, and no test failed')
  count.failed.push(...failed.map((text) => `${name}: ${withoutLibraries(text)}`))
  return ok
}

/** The message of an error, indented, with only those lines of its stack that are the project's own. */
function withoutLibraries(text: string): string {
  const lines = text.trimEnd().split('\n')
  return lines.filter((line) => !/^ +at .*(node_modules|node:|new Promise)/.test(line)).join('\n    ')
}

/** Runs as many tests with one machine as there is time for: emulation takes minutes, and this machine may be slow. */
async function runSingleTests(lab: Promise<unknown>): Promise<void> {
  const first = turn % singleTests.length
  const waiting = [...singleTests.slice(first), ...singleTests.slice(0, first)]
  const laterSeconds = hostileSeconds + (hasSiteTest ? siteTest.seconds : 0)
  const lane = async (): Promise<void> => {
    for (let test = waiting.shift(); test !== undefined; test = waiting.shift())
      await runMachineTest(test, true, limitSeconds - laterSeconds * slowness)
  }
  const laterLanes = Array.from({ length: lanes.alone - lanes.besideLab }, () => lab.then(lane))
  await Promise.all([...Array.from({ length: lanes.besideLab }, lane), ...laterLanes])
}

/** Runs a test if it will probably end before `endsBy`, in seconds after the start; else it counts as skipped. */
async function runMachineTest(test: MachineTest, beside: boolean, endsBy: number): Promise<void> {
  const { file, only, seconds } = test
  const name = only === undefined ? file : `${file}: ${only}`
  const left = endsBy - secondsSinceStart()
  const needed = seconds * slowness
  if (needed > left) {
    const note = `no time: ${(left / 60).toFixed(0)} min left, about ${(needed / 60).toFixed(0)} needed`
    count.skipped.push(`test:vm: ${name} (${note})`)
    return
  }
  const chosen = only === undefined ? [file] : [file, '-t', only]
  const argv = ['npm', 'run', 'test:vm', '--', ...chosen]
  const beganAt = secondsSinceStart()
  const options = { only, beside, dueSeconds: 2 * needed }
  const ok = await runTests(`test:vm ${basename(file)}`, argv, options)
  // The newest measurement is the best estimate for the next test.
  if (ok) slowness = (secondsSinceStart() - beganAt) / seconds
}

function secondsSinceStart(): number {
  return (performance.now() - startedAt) / 1_000
}

/**
 * Runs a command, and returns its exit code (undefined: a signal ended it). `beside`: others run in parallel, so its
 * output is printed at its end.
 */
async function run(name: string, argv: readonly string[], beside = false): Promise<number | undefined> {
  process.stdout.write(`\n== ${name}${beside ? ' begins' : ''}\n`)
  const started = performance.now()
  const left = Math.max(10, endSeconds - secondsSinceStart()).toFixed(0)
  const child = spawn('timeout', ['--preserve-status', '--kill-after=30', left, ...argv], {
    stdio: beside ? ['ignore', 'pipe', 'pipe'] : 'inherit',
  })
  let said = ''
  child.stdout?.setEncoding('utf8').on('data', (text: string) => (said += text))
  child.stderr?.setEncoding('utf8').on('data', (text: string) => (said += text))
  const code = await new Promise<number | undefined>((resolve) => {
    child.on('error', () => resolve(1))
    child.on('close', (status) => resolve(status ?? undefined))
  })
  const seconds = ((performance.now() - started) / 1_000).toFixed(0)
  process.stdout.write(`${said}== ${name}: ${code === 0 ? 'ok' : 'FAILED'} after ${seconds} s\n`)
  return code
}

function readReport(file: string): Report | undefined {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as Report
  } catch {
    return undefined
  }
}
