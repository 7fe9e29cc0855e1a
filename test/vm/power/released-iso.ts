import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { testImageKey } from '../../support/image-key.ts'
import { type Release, releasedSource } from '../../lab/support/release.ts'

const treeOfDouble = fileURLToPath(
  new URL('../../../simulations/k3s-contract/image-tree.ts', import.meta.url),
)

/**
 * An ISO of a release, signed with the key of today's images. Its k3s is today's double. The first call builds it, with a
 * Debian root of its own.
 */
export function releasedIso(release: Release): string {
  const source = releasedSource(release)
  const output = join(dirname(source), 'image')
  const iso = join(output, 'muster.iso')
  if (existsSync(iso)) return iso
  const key = join(source, '.cache/image/signing.key')
  mkdirSync(dirname(key), { recursive: true })
  copyFileSync(testImageKey(), key)
  const double = join(dirname(source), 'double')
  execFileSync(process.execPath, [treeOfDouble, double], { stdio: ['ignore', 'ignore', 'inherit'] })
  const flags = ['--image-version', release, '--k3s', 'contract', '--tree', double, '--out', output]
  const built = spawnSync(process.execPath, ['src/cli/main.ts', 'image', 'build', ...flags], {
    cwd: source,
    encoding: 'utf8',
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  if (built.status !== 0) throw new Error(`the image of muster ${release} cannot be built:\n${built.stderr}`)
  return iso
}
