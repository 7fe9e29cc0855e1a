import { globSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { defineConfig, type TestUserConfig } from 'vitest/config'
import { timeFactor } from './test/support/time-factor.ts'
import './test/setup/own-directories.ts'

/** What `npm test` and `npm run test:system` have in common. */
export const common: TestUserConfig = {
  testTimeout: 180_000 * timeFactor,
  hookTimeout: 180_000 * timeFactor,
  pool: 'forks',
  setupFiles: ['test/setup/each-file.ts'],
  // More than there are processors: tests with real processes often wait.
  maxWorkers: availableParallelism() + 2,
}

/** Node's own module loader is faster than Vite's, and is what runs the product. */
export const native = { experimental: { viteModuleRunner: false, nodeLoader: false } }

/** Only such a file needs Vite's module loader, and a process of its own. */
export function mocksModules(file: string): boolean {
  return readFileSync(file, 'utf8').includes('vi.mock(')
}

/** Files share a process, so that each module is loaded and compiled once per worker. */
const shared = { ...common, ...native, isolate: false }

const all = globSync('{test,simulations}/**/*.spec.ts')

/** The core and the configuration, except for what plays whole clusters or reads many files. */
const unit = globSync('test/{core,config}/**/*.spec.ts', {
  exclude: ['test/core/node/**', 'test/core/membership/convergence.spec.ts', 'test/config/read.spec.ts'],
})

const mocking = all.filter(mocksModules)

/** Tests that need only Node. */
export default defineConfig({
  test: {
    globalSetup: ['test/setup/only-node.ts', 'test/support/bundled.ts'],
    projects: [
      { extends: false, test: { ...shared, name: 'unit', include: unit } },
      { extends: false, test: { ...common, name: 'mocking', include: mocking } },
      {
        extends: false,
        test: { ...shared, name: 'all others', include: all, exclude: [...unit, ...mocking] },
      },
    ],
  },
})
