import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'
import { scratchDirectory } from '../../system/disposable.ts'
import { runProgram } from './run.ts'
import { npmComponent } from './sbom/components.ts'

/** Directories of the npm packages that contain machine code. */
export interface NativePackages {
  /** For example `linux-x64`. */
  readonly platform: string
  readonly node: string
  readonly koffi: string
}

/** Entries of muster's lock file, by package name. */
export type Pins = Readonly<Record<string, { readonly version: string; readonly integrity: string }>>

export function nativeNames(architecture: Architecture): readonly [node: string, koffi: string] {
  const { node } = architectures[architecture]
  return [`node-linux-${node}`, `@koromix/koffi-linux-${node}`]
}

/** The directory of a package that npm has installed with muster. */
export function installedPackage(name: string): string | undefined {
  const places = createRequire(import.meta.url).resolve.paths(name) ?? []
  return places.map((place) => join(place, name)).find((path) => existsSync(join(path, 'package.json')))
}

/**
 * npm installs only the packages for the machine that it runs on. Those for another architecture are downloaded once,
 * and checked against the lock file. Throws ERR_IMAGE_COMMAND.
 */
export async function nativePackages(
  pins: Pins,
  cache: string,
  architecture: Architecture,
  download: typeof npmPack = npmPack,
): Promise<NativePackages> {
  const [node, koffi] = nativeNames(architecture)
  return {
    platform: `linux-${architectures[architecture].node}`,
    node: await provide(pins, cache, node, download),
    koffi: await provide(pins, cache, koffi, download),
  }
}

async function provide(pins: Pins, cache: string, name: string, download: typeof npmPack): Promise<string> {
  const { version, integrity } = pins[name]!
  const installed = installedPackage(name)
  if (installed !== undefined && npmComponent(installed).version.replace(/^v/, '') === version)
    return installed
  const release = `${name}@${version}`
  const cached = join(cache, 'npm', release)
  if (existsSync(cached)) return cached
  mkdirSync(dirname(cached), { recursive: true })
  using work = scratchDirectory(`${cached}.part-`)
  await download(release, work.path)
  const archive = join(work.path, readdirSync(work.path)[0] ?? '')
  if (`sha512-${createHash('sha512').update(readFileSync(archive)).digest('base64')}` !== integrity) {
    const detail = 'the download does not match the checksum in package-lock.json'
    throw new MusterError('ERR_IMAGE_COMMAND', { command: `npm pack ${release}`, detail })
  }
  await runProgram(['tar', '--no-same-owner', '-xzf', archive, '-C', work.path])
  if (!existsSync(cached)) renameSync(join(work.path, 'package'), cached)
  return cached
}

async function npmPack(release: string, directory: string): Promise<void> {
  await runProgram([
    'npm',
    'pack',
    release,
    '--ignore-scripts',
    '--loglevel=error',
    '--pack-destination',
    directory,
  ])
}
