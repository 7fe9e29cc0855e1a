import { defineConfig } from 'vitest/config'
import { timeFactor } from './test/support/time-factor.ts'
import './test/setup/own-directories.ts'

/** The contract double hurries: k3s makes a new server wait for up to 15 s, and each cluster has at least two. */
process.env['K3S_CONTRACT_TIME_SCALE'] ??= '0.5'

/** Tests on real processes in network namespaces, one file after another. scripts/ci.ts runs several side by side. */
export default defineConfig({
  test: {
    include: ['test/lab/*.lab.ts'],
    // Longer than all waits of one test together: it is the wait that fails which says what was lacking.
    testTimeout: 1_500_000 * timeFactor,
    hookTimeout: 1_000_000 * timeFactor,
    pool: 'forks',
    fileParallelism: false,
    globalSetup: 'test/lab/support/bundle.ts',
    passWithNoTests: false,
  },
})
