import { defineConfig } from 'vitest/config'
import { timeFactor } from './test/support/time-factor.ts'
import './test/setup/own-directories.ts'

/** Tests on emulated machines that boot the real image: one after another, since each fills this machine. */
export default defineConfig({
  test: {
    include: ['test/vm/**/*.vm.ts'],
    // Longer than all waits of one test together: it is the wait that fails which says what was lacking.
    testTimeout: 3_600_000 * timeFactor,
    hookTimeout: 3_600_000 * timeFactor,
    pool: 'forks',
    fileParallelism: false,
    sequence: { concurrent: false },
    passWithNoTests: false,
  },
})
