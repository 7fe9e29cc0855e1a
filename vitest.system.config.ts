import { globSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import { common, mocksModules, native } from './vitest.config.ts'

const all = globSync('{test,simulations}/**/*.system.ts')
const mocking = all.filter(mocksModules)

/** Most of these tests wait for timers of the kernel, libp2p or etcd. */
const options = { ...common, maxWorkers: availableParallelism() + 2 }

/** Tests of single parts that need root, or a program besides Node. */
export default defineConfig({
  test: {
    globalSetup: ['test/setup/system-tools.ts', 'test/support/bundled.ts'],
    projects: [
      { extends: false, test: { ...options, name: 'mocking', include: mocking } },
      { extends: false, test: { ...options, ...native, name: 'system', include: all, exclude: mocking } },
    ],
  },
})
