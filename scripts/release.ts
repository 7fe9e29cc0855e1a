// Makes everything that a user downloads, from the commit HEAD: docs/internals/releasing.md.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf } from '../src/errors/index.ts'
import { repository } from '../src/os/image/kit.ts'
import { providePackages } from '../test/support/tools.ts'
import { buildRelease, toolsFor } from './release/build.ts'
import { signChecksums } from './release/checksums.ts'
import { differences } from './release/compare.ts'
import { type ReleaseOptions, releaseOptions } from './release/options.ts'
import { tryRelease } from './release/try.ts'

try {
  await release(releaseOptions(process.argv.slice(2)))
} catch (error) {
  console.error(`No release was made: ${messageOf(error)}`)
  process.exitCode = 1
}

async function release(options: ReleaseOptions): Promise<void> {
  if (process.getuid?.() !== 0)
    throw new Error('run it as root, because it installs each form in a new Debian')
  const commit = git('rev-parse', 'HEAD')
  if (git('status', '--porcelain') !== '')
    console.error('warning: uncommitted changes are not in the release')
  // The packages record the modes of their files.
  process.umask(0o022)
  await providePackages(toolsFor(options))
  const work = `${options.output}.part`
  const [first, second] = [join(work, 'first'), join(work, 'second')]
  rmSync(work, { recursive: true, force: true })
  mkdirSync(work, { recursive: true })
  await step(`building ${commit}`, () => buildRelease(commit, first, options))
  await step('building it again, in another directory', () => buildRelease(commit, second, options))
  const differing = await differences(first, second)
  if (differing.length > 0) throw new Error(`the builds in ${work} differ:\n${differing.join('\n')}`)
  await step('installing and running each form', () => tryRelease(first, options))
  await signChecksums(first, options.key)
  renameSync(first, options.output)
  rmSync(work, { recursive: true })
  for (const name of readdirSync(options.output)) console.log(join(options.output, name))
}

async function step(title: string, work: () => void | Promise<void>): Promise<void> {
  const begin = performance.now()
  console.error(`== ${title}`)
  await work()
  console.error(`== done in ${((performance.now() - begin) / 1_000).toFixed(0)} s`)
}

function git(...words: readonly string[]): string {
  return execFileSync('git', ['-C', repository, ...words], { encoding: 'utf8' }).trim()
}
