import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const top = fileURLToPath(new URL('../../../', import.meta.url))

/** The commit of each release. */
const commits = { '0.1.0': 'd977bdf', '0.2.0': '1df88741', '0.3.0': '9cf75e00', '0.4.0': 'e5826609' }

export type Release = keyof typeof commits

function placeOf(commit: string): string {
  const [name = commit] = Object.entries(commits).find(([, released]) => released === commit) ?? []
  return join(top, '.cache/releases', name.replaceAll('.', '-'))
}

/** The source of a release, from the history of this checkout; undefined if that does not reach back so far. */
export function releasedSource(release: Release = '0.1.0'): string | undefined {
  return sourceOf(commits[release])
}

function sourceOf(commit: string): string | undefined {
  const source = join(placeOf(commit), 'source')
  if (existsSync(source)) return source
  const git = (...words: readonly string[]): Buffer =>
    execFileSync('git', ['-C', top, ...words], { maxBuffer: 2 ** 28, stdio: ['ignore', 'pipe', 'ignore'] })
  try {
    git('cat-file', '-e', `${commit}^{commit}`)
  } catch {
    return undefined
  }
  const part = `${source}.part`
  rmSync(part, { recursive: true, force: true })
  mkdirSync(part, { recursive: true })
  execFileSync('tar', ['-x', '-C', part], { input: git('archive', commit) })
  symlinkSync(join(top, 'node_modules'), join(part, 'node_modules'))
  // The final name comes last: what has it is complete.
  renameSync(part, source)
  return source
}

/** The program of a release; undefined if there is no source of it. */
export function releasedProgram(release: Release = '0.1.0'): string | undefined {
  return builtProgram(commits[release])
}

/** The program of any commit; undefined if there is no source of it. */
export function builtProgram(commit: string): string | undefined {
  const program = join(placeOf(commit), 'muster.js')
  if (existsSync(program)) return program
  const source = sourceOf(commit)
  if (source === undefined) return undefined
  const build = join(source, 'build.ts')
  writeFileSync(
    build,
    `import { bundleCommand } from './scripts/bundle-command.ts'\nawait bundleCommand(${JSON.stringify(program)})\n`,
  )
  execFileSync(process.execPath, [build], { cwd: source, stdio: 'ignore' })
  return program
}
