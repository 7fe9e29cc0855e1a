import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Lab } from '../../../src/lab/lab.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { type Release, releasedProgram } from '../support/release.ts'

/** The `program` of a lab whose hosts run different releases. */
export const eitherRelease: readonly string[] = [
  process.execPath,
  fileURLToPath(new URL('../fixtures/either-release.ts', import.meta.url)),
]

/** Chooses what a host's agent runs from its next start on. */
export function install(lab: Lab, host: string, release: Release | 'this code'): void {
  const mark = join(hostOf(lab.state, host).root, 'old-release')
  if (release === 'this code') return rmSync(mark, { force: true })
  releasedProgram(release)
  writeFileSync(mark, release)
}
