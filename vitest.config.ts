import { globSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { timeFactor } from './test/support/time-factor.ts'


// The tests start Node thousands of times. With the cache, each start takes half the time.
process.env['NODE_COMPILE_CACHE'] ??= fileURLToPath(new URL('.cache/compiled', import.meta.url))

/** Tests that play whole clusters in virtual time, or read many files. */
const slow = [
  'test/core/node/**/*.spec.ts',
  'test/core/membership/convergence.spec.ts',
  'test/config/read.spec.ts',
]

/** Tests of functions without any state: these files can share a process, which saves its start for each of them. */
const pure = ['test/core/**/*.spec.ts', 'test/config/**/*.spec.ts']

const all = ['test/**/*.spec.ts', 'simulations/**/*.spec.ts']

/** Only these need Vite's module runner. Node's own is faster, and is what runs the product. */
const mocking = globSync(all).filter((file) => readFileSync(file, 'utf8').includes('vi.mock('))
const native = { experimental: { viteModuleRunner: false, nodeLoader: false } }

export default defineConfig({
  test: {
    testTimeout: 180_000 * timeFactor,
    hookTimeout: 180_000 * timeFactor,
    pool: 'forks',
    setupFiles: process.env['MUSTER_TEST_SEED'] === undefined ? [] : ['test/support/fixed-seed.ts'],
    // One more than there are processors: tests with real processes often wait.
    maxWorkers: availableParallelism() + 1,
    projects: [
      { extends: true, test: { ...native, name: 'unit', include: pure, exclude: slow, isolate: false } },
      { extends: true, test: { ...native, name: 'clusters', include: slow, isolate: false } },
      { extends: true, test: { name: 'mocking', include: mocking } },
      { extends: true, test: { ...native, name: 'all others', include: all, exclude: [...pure, ...mocking] } },
    ],
  },
})
