import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { timeFactor } from './test/support/time-factor.ts'


// The tests start Node thousands of times. With the cache, each start takes half the time.
process.env['NODE_COMPILE_CACHE'] ??= fileURLToPath(new URL('.cache/compiled', import.meta.url))

/** The contract double hurries: k3s makes a new server wait for up to 15 s, and each cluster has at least two. */
process.env['K3S_CONTRACT_TIME_SCALE'] ??= '0.5'

/** What needs the processors for itself: 16 agents, and a promise of ten seconds. */
const alone = ['test/lab/discovery.lab.ts', 'test/lab/main-job.lab.ts']

/** With a real k3s only these run, one after another: each fills the machine. */
const scenarios = [
  'main-job',
  'next-steps',
  'departures',
  'losses',
  'dual-stack',
  'api-address',
  'outsiders',
  'disasters',
  'two-machines',
  'two-places',
  'witness',
].map((name) => `test/lab/${name}.lab.ts`)
const isReal = process.env['MUSTER_TEST_K3S'] !== undefined

/** These take longer together than all the others, so CI has no room for them. CONTRIBUTING.md says when to run which. */
const long = [
  'rollout',
  'installation',
  'network-id',
  'access',
  'crash-points',
  'changing',
  'losses',
  'departures',
  'networks',
  'nat',
  'leavers',
  'scenarios',
  'initialiser',
  'witness',
  'backups',
  'recovery-keys',
  'clocks',
  'dockerfile',
  'channel',
  'mixed-site',
  'token-alone',
  'dashboard',
  'observing',
  'secrets',
  'connect',
  'spare-links',
].map((name) => `test/lab/${name}.lab.ts`)

/** What takes longest begins first, so that nothing long is left over at the end. */
const longest = [
  'test/lab/life',
  'test/lab/disasters',
  ...long,
  'test/lab/releases',
  'test/lab/upgrading',
  'test/lab/kills',
]

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId }: TestSpecification): number =>
      [...longest, ''].findIndex((name) => moduleId.includes(name))
    return (await super.sort(files)).toSorted((a, b) => place(a) - place(b))
  }
}

/**
 * Tests on real processes in network namespaces. They often wait for timers, so three files run side by side. More would
 * be slower on two cores: even an idle server takes up to a tenth of one.
 */
export default defineConfig({
  test: {
    // Longer than all waits of one test together: it is the wait that fails which says what was lacking.
    testTimeout: 1_500_000 * timeFactor,
    hookTimeout: 1_000_000 * timeFactor,
    pool: 'forks',
    sequence: { sequencer: LongestFirst },
    globalSetup: 'test/lab/support/bundle.ts',
    passWithNoTests: false,
    projects: isReal
      ? [{ extends: true, test: { name: 'k3s', include: scenarios, maxWorkers: 1 } }]
      : [
          {
            extends: true,
            test: {
              name: 'beside',
              include: ['test/**/*.lab.ts'],
              exclude: [...alone, ...long],
              maxWorkers: 3,
              sequence: { groupOrder: 0 },
            },
          },
          {
            extends: true,
            test: { name: 'long', include: long, maxWorkers: 3, sequence: { groupOrder: 0 } },
          },
          {
            extends: true,
            test: { name: 'alone', include: alone, maxWorkers: 1, sequence: { groupOrder: 1 } },
          },
        ],
  },
})
