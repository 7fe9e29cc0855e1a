import { globSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { type Preset, presets } from '../../simulations/plan/fault-classes.ts'
import { features, realK3sScenarios } from '../../test/features.ts'

/** One command of a run. */
export interface Part {
  readonly name: string
  readonly argv: readonly string[]
  /** For vitest: the files that it runs, whose tests are counted. Any other command counts as one test. */
  readonly files?: readonly string[]
}

/** Lanes run side by side, and the parts of a lane one after another. A stage begins when the previous one has ended. */
export type Stage = readonly (readonly Part[])[]

const filesOf = (tier: string): string[] => globSync(`{test,simulations}/**/*.${tier}.ts`).toSorted()
const isInCi = (file: string): boolean => Object.values(features).some(([named]) => named === file)
const isLeftOut = (file: string): boolean => !isInCi(file)
const isSampled = (file: string): boolean => /\/sample\.ts'|cutEverywhere/.test(readFileSync(file, 'utf8'))
const application = 'test/lab/application.lab.ts'
const whole = 'test/lab/whole.lab.ts'
const exhaustive = ['env', 'MUSTER_TEST_EXHAUSTIVE=1']

function tests(name: string, script: string, files: readonly string[], before: readonly string[] = []): Part {
  return { name, argv: [...before, 'npm', 'run', script, '--', ...files], files }
}

/** Always the same seeds. */
function seeds(faults: Preset, count: number, nodes = 5): Part {
  const flags = ['--faults', faults, '--seeds', `${count}`, '--nodes', `${nodes}`]
  return { name: `sim-${faults}`, argv: ['node', 'simulations/run/main.ts', ...flags] }
}

/** Linux shares the processors between sessions first, so `nice` alone would not yield to a lab's agents. */
function whenIdle(part: Part): Part {
  const script = '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"'
  return { ...part, argv: ['sh', '-c', script, 'sh', ...part.argv] }
}

/** What `.ci/run` runs. An emulated machine needs a core to keep up with its own timers, so no lab runs beside it. */
export const ciStages: readonly Stage[] = [
  [[{ name: 'tools', argv: ['node', 'scripts/install-test-tools.ts'] }]],
  [[{ name: 'whole', argv: ['npm', 'run', 'test:whole', '--'], files: [whole] }]],
  [[tests('application', 'test:lab', [application])]],
  [
    [
      { name: 'images', argv: ['node', 'scripts/build-test-images.ts', 'a'] },
      tests('vm', 'test:vm', filesOf('vm').filter(isInCi)),
    ],
    [
      { name: 'check', argv: ['npm', 'run', 'check'] },
      { name: 'test', argv: ['npm', 'test', '--'], files: filesOf('spec') },
      { name: 'system', argv: ['npm', 'run', 'test:system', '--'], files: filesOf('system') },
    ],
  ],
  [
    [
      tests(
        'lab',
        'test:lab',
        filesOf('lab').filter((file) => isInCi(file) && ![application, whole].includes(file)),
      ),
    ],
  ],
]

/** These only compute, so they run beside all stages of CI, and get the time that those leave. */
export const ciSearches: readonly Part[] = [
  { name: 'sequences', argv: ['npm', 'run', 'sequences', '--', '--pairs'] },
  { name: 'shop', argv: ['npm', 'run', 'sequences', '--', '--shop', '--seeds', '18'] },
  seeds('hostile', 300),
  seeds('beyond-premise', 60),
  seeds('disasters', 60, 3),
  seeds('clocks', 60, 3),
  seeds('nat', 100),
].map(whenIdle)

/** What CI leaves out. The seeds are enough for every rule of simulations/checkers/required.ts. */
export const longParts: readonly Part[] = [
  { name: 'long-tools', argv: ['node', 'scripts/install-test-tools.ts', '--long'] },
  tests('all-cases', 'test', filesOf('spec').filter(isSampled), exhaustive),
  tests('all-system-cases', 'test:system', filesOf('system').filter(isSampled), exhaustive),
  { name: 'explorer', argv: ['npm', 'run', 'explore'] },
  { name: 'mutants', argv: ['npm', 'run', 'sim', '--', '--mutants'] },
  { name: 'shop-pairs', argv: ['npm', 'run', 'sequences', '--', '--shop', '--pairs'] },
  { name: 'overlaps', argv: ['npm', 'run', 'sequences', '--', '--overlaps', '--seeds', '1100'] },
  { name: 'sequence-mutants', argv: ['npm', 'run', 'sequences', '--', '--mutants'] },
  ...presets.map((faults) => ({
    ...seeds(faults, faults === 'hostile' ? 2_000 : 300),
    name: `long-sim-${faults}`,
  })),
  ...filesOf('lab')
    .filter(isLeftOut)
    .map((file) => partOf(file)),
  ...filesOf('lab')
    .filter((file) => isInCi(file) && isSampled(file))
    .map((file) => partOf(file, exhaustive)),
  tests('lab-life-with-pods', 'test:lab', ['test/lab/life.lab.ts'], ['env', 'MUSTER_TEST_PODS=1']),
  ...filesOf('vm').map((file) => partOf(file, exhaustive)),
]

/** The lab scenarios with a real k3s. */
export function realK3sParts(path: string): readonly Part[] {
  return realK3sScenarios.map((file) => {
    const { name, argv } = partOf(file)
    return { name: name.replace('lab', 'k3s'), argv: [...argv, '--k3s', path], files: [file] }
  })
}

/** One file, named as in `lab-nat` or `vm-power`. */
function partOf(file: string, before: readonly string[] = []): Part {
  const [name, tier] = basename(file).split('.')
  return tests(`${tier}-${name}`, `test:${tier}`, [file], before)
}
