import fc from 'fast-check'
import { afterAll, vi } from 'vitest'

// With a seed, property tests draw the same cases in every run.
const seed = process.env['MUSTER_TEST_SEED']
if (seed !== undefined) fc.configureGlobal({ ...fc.readConfigureGlobal(), seed: Number(seed) })

// The next file may run in the same process.
afterAll(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
  vi.unstubAllEnvs()
  vi.unstubAllGlobals()
})
