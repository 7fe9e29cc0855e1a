// Proves that the simulator's command line ends with the right exit code and text, names and stores what fails, and
// keeps its counts if interrupted.
import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { timeFactor } from '../../test/support/time-factor.ts'
import type { Edit } from '../mutants/mutant.ts'
import type { Plan } from '../plan/plan.ts'
import { planSchema } from '../plan/plan.ts'

const program = fileURLToPath(new URL('main.ts', import.meta.url))
const timeoutMs = 180_000 * timeFactor

let directory = ''
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-sim-'))
})
afterAll(() => rmSync(directory, { recursive: true, force: true }))

interface Finished {
  readonly code: number | null
  readonly signal: string | null
  readonly stdout: string
  readonly stderr: string
}

interface Circumstances {
  /** It gets a signal as soon as it prints this. */
  readonly interruptAt?: string
  /** And another one at once. */
  readonly twice?: boolean
  /** A bug that is put into its core. */
  readonly bug?: Edit
}

/** Runs the program to its end, in the test's own directory. */
function sim(argv: readonly string[], { interruptAt, twice, bug }: Circumstances = {}): Promise<Finished> {
  const buggy = bug === undefined ? [] : ['--import', mutation(bug)]
  const child = spawn(process.execPath, [...buggy, program, ...argv], {
    cwd: directory,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const said = { stdout: '', stderr: '' }
  let isInterrupted = false
  for (const stream of ['stdout', 'stderr'] as const) {
    child[stream].setEncoding('utf8').on('data', (text: string) => {
      said[stream] += text
      if (isInterrupted || interruptAt === undefined || !said[stream].includes(interruptAt)) return
      isInterrupted = true
      child.kill('SIGINT')
      if (twice === true) setTimeout(() => child.kill('SIGINT'), 5)
    })
  }
  return new Promise((resolve) => {
    child.on('close', (code, signal) => resolve({ code, signal, ...said }))
  })
}

/** A module that puts a bug into the core of a process and of its threads. */
function mutation(bug: Edit): string {
  const apply = new URL('../mutants/apply.ts', import.meta.url).href
  const text = `import { loadMutated } from '${apply}'\nloadMutated(${JSON.stringify([bug])})`
  return `data:text/javascript,${encodeURIComponent(text)}`
}

/** Two machines found a cluster, whatever the configuration says. */
const twoFound: Edit = {
  file: 'src/core/consensus/terms.ts',
  find: "case 'expect':\n      return setting.expect\n",
  replace: "case 'expect':\n      return 2\n",
}

/** The file of a small site on which a machine restarts. */
function scenario(expectation: string): string {
  const file = join(directory, 'site.yaml')
  const site = 'name: A site\nmachines: 3\nbootstrap: { expect: 3 }\nduration: 30s\n'
  const timeline = 'timeline:\n  - at: 10s\n    stop: h1\n    for: 1s\n'
  writeFileSync(file, `${site}${timeline}expect:\n  - ${expectation}\n`)
  return file
}

/** A plan that the program stored. */
function stored(name: string): Plan {
  return planSchema.parse(JSON.parse(readFileSync(join(directory, 'simulations/failures', name), 'utf8')))
}

describe('npm run sim', () => {
  it(
    'says what was run and ends with 0 where nothing is broken',
    async () => {
      const { code, stdout } = await sim(['--nodes', '3', '--seeds', '3', '--faults', 'clean'])
      expect(stdout).toContain('3 machines, clean: seeds 1 to 3')
      expect(stdout).toMatch(/runs 3, \d+ a minute; events \d+; virtual time/)
      expect(stdout).toContain('violations: 0')
      expect(code).toBe(0)
    },
    timeoutMs,
  )

  it(
    'replays one run, from a seed and from a file',
    async () => {
      const seed = await sim(['--replay', '2', '--nodes', '3', '--faults', 'clean'])
      expect(seed).toMatchObject({ code: 0, stdout: expect.stringMatching(/seed 2: \d+ events .* digest /) })
      const corpus = fileURLToPath(new URL('../corpus/hostile-1.json', import.meta.url))
      const file = await sim(['--replay', corpus])
      expect(file).toMatchObject({ code: 0, stdout: expect.stringContaining('seed 1: ') })
    },
    timeoutMs,
  )

  it(
    'stores the first run of a scenario that failed as it is',
    async () => {
      const file = scenario('never chartered')
      const argv = ['--scenario', file, '--seeds', '2', '--seed-start', '5']
      const { code, stdout } = await sim(argv)
      expect(stdout).toContain('--replay simulations/failures/site-5.json')
      expect(code).toBe(1)
      expect(stored('site-5.json')).toMatchObject({ nodes: 3, faults: [{ kind: 'stop' }] })
    },
    timeoutMs,
  )

  it(
    'shrinks the run of a scenario that breaks a promise',
    async () => {
      const argv = ['--scenario', scenario('never active'), '--seeds', '1']
      expect(await sim(argv, { bug: twoFound })).toMatchObject({ code: 1 })
      expect(stored('site-1.json').faults).toEqual([])
    },
    timeoutMs,
  )

  it(
    'keeps what it counted when it is interrupted',
    async () => {
      const argv = ['--seeds', '1000000', '--faults', 'clean', '--nodes', '3']
      const { code, stdout } = await sim(argv, { interruptAt: ' of 1000000' })
      expect(stdout).toMatch(/interrupted after \d+ seeds, from 1 on/)
      expect(stdout).toContain('violations: 0')
      expect(code).toBe(0)
    },
    timeoutMs,
  )

  it(
    'stores the plan of a failure before it shrinks it, and keeps it when it is interrupted',
    async () => {
      const argv = ['--seeds', '1', '--nodes', '40', '--faults', 'lossy']
      const { code, stdout } = await sim(argv, { interruptAt: 'shrinking it', bug: twoFound })
      expect(stdout).toMatch(/--replay \S+\nshrinking it …\ninterrupted: the plan still has /)
      expect(stored('S1-lossy-40-1.json').seed).toBe(1)
      expect(code).toBe(1)
    },
    timeoutMs,
  )

  it(
    'ends the seeded bugs at the first signal',
    async () => {
      const { code, stdout } = await sim(['--mutants', '--workers', '1'], { interruptAt: 'quorum-off' })
      expect(stdout).toMatch(/interrupted: \d+ of \d+ bugs were tried, 0 failures/)
      expect(code).toBe(2)
    },
    timeoutMs,
  )

  it(
    'says what it counted although npm may send every Ctrl-C twice',
    async () => {
      const { stdout } = await sim(['--mutants'], { interruptAt: 'seeded bug', twice: true })
      expect(stdout).toContain('interrupted: ')
    },
    timeoutMs,
  )

  it(
    'ends in the middle of a replay, of which there is nothing to keep',
    async () => {
      const world = '  made.world = world\n'
      const says = `${world}  console.log('it runs')\n`
      const bug: Edit = { file: 'simulations/run/simulate.ts', find: world, replace: says }
      const argv = ['--replay', '1', '--nodes', '300', '--faults', 'clean']
      expect(await sim(argv, { interruptAt: 'it runs', bug })).toMatchObject({ code: null, signal: 'SIGINT' })
    },
    timeoutMs,
  )

  it.each([
    [['--seeds', '0'], '--seeds needs at least 1'],
    [['--seeds', 'many'], '--seeds needs a whole number, not many'],
    [['--minutes=-1'], '--minutes needs a number above 0, not -1'],
    [['--seedz', '3'], "Unknown option '--seedz'"],
    [['--minutes', '-1'], '--minutes'],
    [['--faults', 'kind'], '--faults is one of'],
    [['--replay', 'nowhere.json'], '--replay needs a seed or a file of a plan: there is no nowhere.json'],
    [['--mutants', '--only', 'no-such-bug'], 'no seeded bug is named like no-such-bug'],
  ])(
    'refuses %j with one line and ends with 2',
    async (argv, why) => {
      const { code, stdout, stderr } = await sim(argv)
      expect(`${stdout}${stderr}`).toContain(why)
      expect(code).toBe(2)
    },
    timeoutMs,
  )

  it(
    'refuses a plan file that is none',
    async () => {
      const file = join(directory, 'plan.json')
      writeFileSync(file, '{"format":"muster-plan/1"}')
      const { code, stderr } = await sim(['--replay', file])
      expect(stderr).toContain('nodes')
      expect(code).toBe(2)
    },
    timeoutMs,
  )
})
