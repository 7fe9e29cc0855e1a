import { provideMinio, providePackages, provideRestic, testPackages } from '../support/tools.ts'

/** Ends the run before its first test, unless all system tests can run. */
export async function setup(): Promise<void> {
  if (process.getuid?.() !== 0)
    throw new Error('The system tests need root: they create network namespaces, mounts and loop devices.')
  await providePackages(testPackages)
  await provideMinio()
  await provideRestic()
}
