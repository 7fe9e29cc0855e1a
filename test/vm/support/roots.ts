// Roots that are not the default one, made with mmdebstrap and cached. No other distribution's packages can be had
// without the internet, so one Debian root is altered to have their traits.
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { debianSources } from '../../../src/os/image/apt-sources.ts'
import { toolPackages, toolSource } from '../../../src/os/image/distributions/debian-tools.ts'
import { debianFamily, type Need, packagesFor } from '../../../src/os/image/distributions/families.ts'
import { imageCache } from '../../../src/os/image/kit.ts'
import { defaultRecipe, dpkgOptions, packagesOf } from '../../../src/os/image/packages.ts'
import { runProgram } from '../../../src/os/image/run.ts'
import { sha256 } from '../../../src/system/sha256.ts'

async function cached(
  suite: string,
  packages: readonly string[],
  more: readonly string[] = [],
  also = '',
): Promise<string> {
  const options = [
    '--variant=minbase',
    ...dpkgOptions(defaultRecipe).map((option) => `--dpkgopt=${option}`),
    `--include=${packages.join(',')}`,
    ...more,
    suite,
  ]
  const path = join(imageCache, `test-${suite}-${sha256(options.join(' ') + also).slice(0, 12)}.tar`)
  if (existsSync(path)) return path
  mkdirSync(imageCache, { recursive: true })
  // The index of testing expires within a week, and a mirror that is behind is good enough for a test.
  const source = debianSources(suite)[0]!.replace(
    'deb ',
    suite === 'trixie' ? 'deb ' : 'deb [check-valid-until=no] ',
  )
  const environment = { DEBIAN_FRONTEND: 'noninteractive', INITRD: 'No' }
  await runProgram(['mmdebstrap', '--format=tar', ...options, `${path}.part`, source], { environment })
  renameSync(`${path}.part`, path)
  return path
}

/** What `muster image dockerfile debian:testing` installs. */
export function testingRoot(): Promise<string> {
  return cached('testing', packagesOf({ ...defaultRecipe, firmware: false }))
}

/** What the Dockerfile of another family installs, with its stage `tools`, after other-traits.sh. */
export async function alteredRoot(): Promise<string> {
  const tools = await cached('trixie', toolPackages)
  const needs = (Object.keys(debianFamily.packages) as Need[]).filter(
    (need) => need !== 'dbus' && need !== 'kernel',
  )
  const packages = [
    ...needs.flatMap((need) => packagesFor(debianFamily, need, 'x86_64').split(' ')),
    ...'linux-image-cloud-amd64 dbus-broker network-manager firewalld rust-coreutils sudo-rs rpm'.split(' '),
  ]
  const script = fileURLToPath(new URL('other-traits.sh', import.meta.url))
  const hooks = [
    `--customize-hook=sh '${script}' "$1"`,
    `--customize-hook=mkdir -p "$1/${toolSource}" && tar -x --exclude='./dev/*' -f '${tools}' -C "$1/${toolSource}"`,
  ]
  return cached('testing', packages, hooks, readFileSync(script, 'utf8'))
}
