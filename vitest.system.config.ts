import { globSync } from 'node:fs'
import { defineConfig } from 'vitest/config'
import { common, mocksModules, native } from './vitest.config.ts'

const all = globSync('{test,simulations}/**/*.system.ts')
const mocking = all.filter(mocksModules)

/** Tests of single parts that need root, or a program besides Node. */
export default defineConfig({
  test: {
    globalSetup: ['test/setup/system-tools.ts', 'test/support/bundled.ts'],
    projects: [
      { extends: false, test: { ...common, name: 'mocking', include: mocking } },
      { extends: false, test: { ...common, ...native, name: 'system', include: all, exclude: mocking } },
    ],
  },
})
