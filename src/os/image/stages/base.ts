import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { userInfo } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../../../errors/index.ts'
import { architectures } from '../../../system/architectures.ts'
import { embeddedText } from '../../../system/embedded-text.ts'
import type { Lock } from '../../../system/file-lock.ts'
import { sha256 } from '../../../system/sha256.ts'
import { debianSources, signedByDebian } from '../apt-sources.ts'
import { canRunInChroot, withEmulator } from '../emulator.ts'
import { dpkgOptions, isCompiled, packagesOf, type Recipe, suites } from '../packages.ts'
import { removeTree } from '../remove-tree.ts'
import { runProgram } from '../run.ts'
import { provideTools, type Purpose } from '../tools.ts'
import { readIfPossible } from '../../../system/files.ts'
import { orElse } from '../../../core/model/or-else.ts'

// The default root, made by mmdebstrap and cached as a tar archive. No other part of a build needs privileges or a mirror.

/** Raise this number when the same packages give a different root: it is part of the cache key. */
const revision = 3

/** Files of a cache entry: the root, and the packages that were added to those of its recipe, one per line. */
const archiveName = 'root.tar'
const extrasName = 'extras'

interface BaseOptions {
  readonly fresh?: boolean
  readonly mirrors?: readonly string[] | undefined
  readonly say: (line: string) => void
  /** Ends the wait for another build. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Returns the path of the cached Debian root for a recipe and more packages, and builds it if it does not exist. If a
 * cached root lacks only some of the packages, they are installed on top of it. Building throws ERR_IMAGE_RIGHTS,
 * ERR_IMAGE_MIRROR, and ERR_IMAGE_COMMAND if a package is missing.
 */
export async function provideBase(
  cache: string,
  recipe: Recipe,
  packages: readonly string[],
  options: BaseOptions,
): Promise<string> {
  const { directory } = cacheEntry(cache, recipe, packages)
  const archive = join(directory, archiveName)
  const isDue = (): boolean => options.fresh === true || !existsSync(directory)
  const lock = isDue() ? await lockEntry(directory, options) : undefined
  try {
    if (isDue()) await buildBase(cache, recipe, packages, options)
    else options.say(`using cached Debian packages from ${dayOf(archive)}; --fresh updates them`)
  } finally {
    await lock?.release()
  }
  return archive
}

/** Two builds of one entry would delete each other's files. */
async function lockEntry(directory: string, { say, signal }: BaseOptions): Promise<Lock> {
  const { acquireLock } = await import('../../../system/file-lock.ts')
  const cache = dirname(directory)
  mkdirSync(cache, { recursive: true })
  for (let isFirst = true; ; isFirst = false) {
    const lock = await acquireLock(join(cache, `lock-${basename(directory)}`))
    if ('release' in lock) return lock
    if (isFirst) say(`waiting for process ${lock.heldBy}, which is building the same Debian root`)
    await sleep(500, undefined, { signal })
  }
}

async function buildBase(
  cache: string,
  recipe: Recipe,
  packages: readonly string[],
  { fresh = false, mirrors, say }: BaseOptions,
): Promise<void> {
  const { standard, extras, family, directory } = cacheEntry(cache, recipe, packages)
  const suite = suites[recipe.debian]
  const sources = debianSources(suite, mirrors).map(signedByDebian)
  const { architecture = 'x86_64' } = recipe
  await provideTools(say, toolsForRoot(cache, recipe, packages, fresh))
  const isRoot = process.getuid?.() === 0
  const work = `${directory}.part`
  removeTree(work)
  mkdirSync(work, { recursive: true })
  try {
    // In a user namespace, mmdebstrap runs as another user, who may not enter the cache.
    const parent = fresh || !isRoot ? undefined : closestRoot(cache, family, extras)
    say(
      parent === undefined
        ? `building a Debian ${recipe.debian} root with ${standard.length + extras.length} packages (cached for later builds)`
        : `adding packages to the cached Debian root from ${dayOf(parent)}; --fresh updates all of them`,
    )
    const compiled = [...standard, ...extras].filter(isCompiled)
    const options =
      parent === undefined
        ? [...fromNothing(recipe, extras), ...(compiled.length > 0 ? [compiling] : [])]
        : onTopOfParent
    const target = [`--architectures=${architectures[architecture].name}`, '--skip=check/qemu']
    const command = [
      'mmdebstrap',
      `--mode=${isRoot ? 'root' : 'unshare'}`,
      '--format=tar',
      ...target,
      ...options,
      suite,
    ]
    await runProgram(withEmulator(architecture, [...command, join(work, archiveName), ...sources]), {
      environment: {
        DEBIAN_FRONTEND: 'noninteractive',
        // The kernel's package would build an initrd that nothing boots.
        INITRD: 'No',
        SOURCE_DATE_EPOCH: '1',
        TMPDIR: isRoot ? work : '/var/tmp',
        QEMU_CPU: architectures[architecture].emulatedCpu,
        MUSTER_PARENT: parent ?? '',
        MUSTER_PACKAGES: extras.filter((name) => !isCompiled(name)).join(' '),
        MUSTER_COMPILED: compiled.join(' '),
        MUSTER_COMPILE: embeddedText(new URL('compile-modules.sh', import.meta.url)),
      },
      onProgress: (step) => (/skipping$|tempdir/.test(step) ? undefined : say(`  ${step}`)),
    })
    // The time of a root tells how old its packages are. It is a little newer than its parent, which has fewer.
    const seconds = parent === undefined ? Date.now() / 1_000 : statSync(parent).mtimeMs / 1_000 + 1
    utimesSync(join(work, archiveName), seconds, seconds)
    writeFileSync(join(work, extrasName), extras.join('\n'))
    removeTree(directory)
    // The final name comes last: a cache entry that has it is complete.
    renameSync(work, directory)
  } finally {
    removeTree(work)
  }
}

/** The tools that `provideBase` would need. Throws ERR_IMAGE_RIGHTS if this user could not run them. */
export function toolsForRoot(
  cache: string,
  recipe: Recipe,
  packages: readonly string[],
  fresh: boolean,
): readonly Purpose[] {
  if (!fresh && existsSync(cacheEntry(cache, recipe, packages).directory)) return []
  const uid = process.getuid?.()
  if (uid === 0) return ['base']
  const names = new Set([String(uid), orElse(() => userInfo().username, undefined)])
  const hasIds = readIfPossible('/etc/subuid')
    ?.split('\n')
    .some((line) => names.has(line.split(':')[0]))
  if (!hasIds || !canRunInChroot(recipe.architecture ?? 'x86_64')) throw new MusterError('ERR_IMAGE_RIGHTS')
  return ['base', 'rootless']
}

function cacheEntry(
  cache: string,
  recipe: Recipe,
  packages: readonly string[],
): { standard: readonly string[]; extras: readonly string[]; family: string; directory: string } {
  const standard = packagesOf(recipe)
  const extras = [...new Set(packages)].filter((name) => !standard.includes(name)).toSorted()
  const family = `base-${keyOf([revision, recipe.debian, standard, dpkgOptions(recipe)])}`
  return { standard, extras, family, directory: resolve(cache, `${family}-${keyOf(extras)}`) }
}

function fromNothing(recipe: Recipe, extras: readonly string[]): readonly string[] {
  return [
    '--variant=minbase',
    '--aptopt=Apt::Install-Recommends "false"',
    ...dpkgOptions(recipe).map((option) => `--dpkgopt=${option}`),
    `--include=${[...packagesOf(recipe), ...extras].filter((name) => !isCompiled(name)).join(',')}`,
  ]
}

const compiling = '--customize-hook=sh -c "$MUSTER_COMPILE" sh "$1"'

/** The parent brings the options of dpkg and apt, but not the mirror and the name servers, which may have changed. */
const onTopOfParent: readonly string[] = [
  '--variant=custom',
  `--setup-hook=tar -x --numeric-owner --xattrs --xattrs-include='*' --exclude='./dev/*' --exclude=./etc/resolv.conf --exclude=./etc/apt/sources.list -f "$MUSTER_PARENT" -C "$1"`,
  '--customize-hook=APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" apt-get --yes -o DPkg::Chroot-Directory="$1" install $MUSTER_PACKAGES',
]

/** The newest cached root of the same recipe that has no packages but the wanted ones. Its kernel's headers may be gone, so it must have all modules. */
function closestRoot(cache: string, family: string, extras: readonly string[]): string | undefined {
  return readdirSync(cache)
    .filter((name) => name.startsWith(family) && !name.endsWith('.part'))
    .filter((name) => {
      const added = readFileSync(join(cache, name, extrasName), 'utf8').split('\n')
      const hasModules = extras.filter(isCompiled).every((each) => added.includes(each))
      return hasModules && added.every((each) => each === '' || extras.includes(each))
    })
    .map((name) => resolve(cache, name, archiveName))
    .toSorted((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs)[0]
}

function keyOf(content: unknown): string {
  return sha256(JSON.stringify(content)).slice(0, 12)
}

function dayOf(path: string): string {
  return statSync(path).mtime.toISOString().slice(0, 10)
}
