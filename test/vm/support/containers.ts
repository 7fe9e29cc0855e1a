import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { debianSources } from '../../../src/os/image/apt-sources.ts'
import { type DebianRelease, suites } from '../../../src/os/image/packages.ts'

// Container images for tests, without a public registry. Needs root, buildah, mmdebstrap and a mirror of Debian. The
// images name that mirror, so they stay in this checkout's cache.

const top = fileURLToPath(new URL('../../..', import.meta.url))
const cache = join(top, '.cache/containers')

/**
 * Variables with which a plain `buildah` command uses the tests' own storage, caches its layers there, and needs no
 * container runtime.
 */
export function buildahEnvironment(): Readonly<Record<string, string>> {
  const storage = join(cache, 'storage.conf')
  const registries = join(cache, 'registries.conf')
  mkdirSync(cache, { recursive: true })
  writeFileSync(
    storage,
    `[storage]\ndriver = "overlay"\ngraphroot = "${cache}/graph"\nrunroot = "${cache}/run"\n`,
  )
  // Without this machine's aliases, a short name such as `debian` is never looked up in a public registry.
  writeFileSync(registries, 'unqualified-search-registries = []\n')
  return {
    CONTAINERS_STORAGE_CONF: storage,
    CONTAINERS_REGISTRIES_CONF: registries,
    BUILDAH_ISOLATION: 'chroot',
    BUILDAH_LAYERS: 'true',
  }
}

/** Runs buildah and returns its output. Throws if it fails. */
export function buildah(...args: readonly string[]): string {
  return run('buildah', args, buildahEnvironment())
}

/** Puts `debian:13` or `debian:12` into the storage, once: a minimal Debian with apt's sources as in the official image. */
export function provideDebian(release: DebianRelease = '13'): void {
  const name = `localhost/debian:${release}`
  if (buildah('images', '--format', '{{.Name}}:{{.Tag}}').split('\n').includes(name)) return
  const sources = debianSources(suites[release]).map((line) => line.split(' ').slice(1, 3))
  const stanzas = sources.map(
    ([uri, suite]) =>
      `Types: deb\nURIs: ${uri}\nSuites: ${suite}\nComponents: main\nSigned-By: /usr/share/keyrings/debian-archive-keyring.gpg\n`,
  )
  const [list, archive] = [join(cache, 'debian.sources'), join(cache, 'debian.tar')]
  writeFileSync(list, stanzas.join('\n'))
  const hooks = [
    'rm -f "$1"/etc/apt/sources.list "$1"/etc/apt/sources.list.d/*',
    `cp '${list}' "$1/etc/apt/sources.list.d/debian.sources"`,
  ]
  const options = [
    '--quiet',
    '--variant=minbase',
    '--dpkgopt=force-unsafe-io',
    ...hooks.map((hook) => `--customize-hook=${hook}`),
  ]
  run('mmdebstrap', [...options, suites[release], archive, ...debianSources(suites[release])])
  const container = buildah('from', 'scratch').trim()
  buildah('add', '--quiet', container, archive, '/')
  buildah('commit', '--quiet', '--rm', container, name)
  rmSync(archive)
}

/** Builds the Dockerfile of a directory as `tag`, on top of the tests' `debian:13`. Unchanged steps come from the cache. */
export function buildDockerfile(
  directory: string,
  tag: string,
  buildArguments: readonly string[] = [],
): void {
  provideDebian()
  buildah(
    'build',
    '--pull-never',
    '--tag',
    tag,
    ...buildArguments.flatMap((each) => ['--build-arg', each]),
    directory,
  )
}

/** Builds docs/Dockerfile as `muster-root`. Emulated machines boot faster without firmware. */
export function provideDefaultRoot({ firmware = false }: { readonly firmware?: boolean } = {}): void {
  buildDockerfile(join(top, 'docs'), 'muster-root', firmware ? [] : ['FIRMWARE='])
}

/** The code blocks of a page of the manual that follow a comment `<!-- step: NAME -->`, by name and in order. */
export function stepsOfPage(page: string): ReadonlyMap<string, string> {
  const text = readFileSync(join(top, 'docs', page), 'utf8')
  const blocks = text.matchAll(/^<!-- step: (\S+) -->\n+```\w*\n([^]*?)^```$/gm)
  return new Map([...blocks].map(([, name = '', code = '']) => [name, code]))
}

function run(
  program: string,
  args: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): string {
  const env = { ...process.env, ...variables }
  const { status, stdout, stderr, error } = spawnSync(program, args, {
    env,
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  })
  if (status === 0) return stdout
  throw new Error(
    `${program} ${args.join(' ')}: ${error?.message ?? `${stdout.slice(-2_000)}${stderr.slice(-2_000)}`}`,
  )
}
