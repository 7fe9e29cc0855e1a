import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const top = fileURLToPath(new URL('../../../', import.meta.url))

/** The commit of each release. */
const commits = {
  '0.1.0': 'd977bdf',
  '0.2.0': '1df88741',
  '0.3.0': '9cf75e00',
  '0.4.0': 'e5826609',
  '0.5.0': '19e99ed8',
}

export type Release = keyof typeof commits

/** The one release from which a site upgrades to this code. */
export const previousRelease: Release = '0.5.0'

function placeOf(release: Release): string {
  return join(top, '.cache/releases', release.replaceAll('.', '-'))
}

/** The source of a release with its own dependencies. Throws if the history of this checkout does not reach back so far. */
export function releasedSource(release: Release = previousRelease): string {
  const source = join(placeOf(release), 'checkout')
  if (existsSync(source)) return source
  const part = `${source}.${process.pid}`
  mkdirSync(part, { recursive: true })
  try {
    const archive = execFileSync('git', ['-C', top, 'archive', commits[release]], { maxBuffer: 2 ** 28 })
    execFileSync('tar', ['-x', '-C', part], { input: archive })
    execFileSync('npm', ['ci', '--ignore-scripts', '--prefer-offline'], { cwd: part, stdio: 'pipe' })
    // The final name comes last, so what has it is complete. Another test may have been faster.
    if (!existsSync(source)) renameSync(part, source)
  } finally {
    rmSync(part, { recursive: true, force: true })
  }
  return source
}

/** The bundled program of a release. */
export function releasedProgram(release: Release = previousRelease): string {
  const program = join(placeOf(release), 'muster.js')
  if (existsSync(program)) return program
  const source = releasedSource(release)
  const build = join(source, `build-${process.pid}.ts`)
  writeFileSync(
    build,
    `import { bundleCommand } from './scripts/bundle-command.ts'\nawait bundleCommand(${JSON.stringify(program)})\n`,
  )
  execFileSync(process.execPath, [build], { cwd: source, stdio: 'pipe' })
  rmSync(build)
  return program
}
