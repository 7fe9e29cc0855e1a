import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isForeign } from '../../src/os/image/emulator.ts'
import { imageCache, repository } from '../../src/os/image/kit.ts'
import { sbomFile } from '../../src/os/image/sbom/spdx.ts'
import { architectures } from '../../src/system/architectures.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { examplesFile, manualName, publicKeyFile, tarballFile } from '../package/forms.ts'
import type { ReleaseOptions } from './options.ts'

/** The Debian packages that a release needs, each with a program of it. A build of an image installs its own. */
export function toolsFor(options: ReleaseOptions): Readonly<Record<string, string>> {
  const foreign = options.architectures.find(isForeign)
  return {
    binutils: 'strip',
    mmdebstrap: 'mmdebstrap',
    ...(foreign && {
      [`binutils-${foreign.replace('_', '-')}-linux-gnu`]: `${foreign}-linux-gnu-strip`,
      [`libstdc++6-${architectures[foreign].name}-cross`]: `/usr/${foreign}-linux-gnu/lib/libstdc++.so.6`,
      'qemu-user-static': `qemu-${foreign}-static`,
    }),
  }
}

/** Builds all files of a release in a new clone, so that nothing of the working tree gets into them. */
export function buildRelease(commit: string, output: string, options: ReleaseOptions): void {
  using clone = scratchDirectory(join(tmpdir(), 'muster-release-'))
  const at = (path: string): string => join(clone.path, path)
  const run = (program: string, ...words: readonly string[]): void =>
    void execFileSync(program, words, { cwd: clone.path, stdio: ['ignore', 'ignore', 'inherit'] })
  run('git', 'clone', '--quiet', '--no-checkout', repository, '.')
  run('git', 'checkout', '--quiet', commit)
  run('npm', 'ci', '--prefer-offline', '--ignore-scripts', '--loglevel=error')
  writeFileSync(at('src/cli/iso/published.json'), JSON.stringify(options.published))
  // The Debian roots are an input: a mirror may change between two builds.
  for (const directory of [imageCache, at('.cache'), output]) mkdirSync(directory, { recursive: true })
  symlinkSync(imageCache, at('.cache/image'))

  run('npm', 'pack', '--loglevel=error', '--pack-destination', output)
  copyFileSync(at(`dist/${sbomFile}`), join(output, `${tarballFile}.spdx.json`))
  run('npm', 'run', 'manual', '--', '--out', manualName)
  const fixed = ['--sort=name', '--mtime=2000-01-01Z', '--owner=0', '--group=0', '--numeric-owner']
  run('tar', ...fixed, '-czf', join(output, `${manualName}.tar.gz`), manualName)
  copyFileSync(at('LICENSE'), at('examples/LICENSE'))
  run('tar', ...fixed, '-czf', join(output, examplesFile), 'examples')
  const only = options.forms.map((form) => `--only=${form}`)
  for (const arch of options.architectures)
    run('npm', 'run', 'package', '--', '--arch', arch, '--out', output, ...only, '--', ...options.imageFlags)
  writeFileSync(join(output, publicKeyFile), options.key.publicPem)
}
