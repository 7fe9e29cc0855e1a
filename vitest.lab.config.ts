import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { realK3sScenarios } from './test/features.ts'
import { timeFactor } from './test/support/time-factor.ts'

// The tests start Node thousands of times. With the cache, each start takes half the time.
process.env['NODE_COMPILE_CACHE'] ??= fileURLToPath(new URL('.cache/compiled', import.meta.url))

/** The contract double hurries: k3s makes a new server wait for up to 15 s, and each cluster has at least two. */
process.env['K3S_CONTRACT_TIME_SCALE'] ??= '0.5'

const fileOf = (name: string): string => `test/lab/${name}.lab.ts`

/** What needs the processors for itself: many agents, or real pods. */
const alone = [
  'discovery',
  'spare-links',
  'application',
  'app-faults',
  'pods',
  'broken-pods',
  'site-address',
  'volumes',
  'whole',
].map(fileOf)

const isReal = process.env['MUSTER_TEST_K3S'] !== undefined

/** What takes longest begins first, so that nothing long is left over at the end. */
const longest = [
  'life',
  'rollout',
  'disasters',
  'small-site',
  'releases',
  'main-job',
  'operating',
  'api-address',
  'clocks',
].map(fileOf)

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId }: TestSpecification): number =>
      [...longest, ''].findIndex((name) => moduleId.includes(name))
    return (await super.sort(files)).toSorted((a, b) => place(a) - place(b))
  }
}

/**
 * Tests on real processes in network namespaces. They often wait for timers, so four files run side by side. More would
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
      ? [{ extends: true, test: { name: 'k3s', include: [...realK3sScenarios], maxWorkers: 1 } }]
      : [
          {
            extends: true,
            test: {
              name: 'beside',
              include: ['test/**/*.lab.ts'],
              exclude: alone,
              maxWorkers: 4,
              sequence: { groupOrder: 0 },
            },
          },
          {
            extends: true,
            test: { name: 'alone', include: alone, maxWorkers: 1, sequence: { groupOrder: 1 } },
          },
        ],
  },
})
