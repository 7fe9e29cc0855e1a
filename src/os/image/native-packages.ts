import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'
import { fieldsOf, parseJson, textOf } from '../../core/model/json.ts'
import { scratchDirectory } from '../../system/disposable.ts'
import { runProgram } from './run.ts'

/** Directories of the npm packages that contain machine code. */
export interface NativePackages {
  /** For example `linux-x64`. */
  readonly platform: string
  readonly node: string
  readonly koffi: string
}

/**
 * npm installs only the packages for the machine that it runs on. Those for another architecture are downloaded once,
 * and checked against the checkout's lock file. Throws ERR_IMAGE_CHECKOUT, ERR_IMAGE_COMMAND.
 */
export async function nativePackages(
  checkout: string,
  architecture: Architecture,
  download: typeof npmPack = npmPack,
): Promise<NativePackages> {
  const platform = `linux-${architectures[architecture].node}`
  return {
    platform,
    node: await provide(checkout, `node-${platform}`, download),
    koffi: await provide(checkout, `@koromix/koffi-${platform}`, download),
  }
}

async function provide(checkout: string, name: string, download: typeof npmPack): Promise<string> {
  const installed = join(checkout, 'node_modules', name)
  if (existsSync(join(installed, 'package.json'))) return installed
  const lockFile = join(checkout, 'package-lock.json')
  const lock = fieldsOf(existsSync(lockFile) ? parseJson(readFileSync(lockFile)) : undefined)
  const { version, integrity } = fieldsOf(fieldsOf(lock['packages'])[`node_modules/${name}`])
  if (integrity === undefined) throw new MusterError('ERR_IMAGE_CHECKOUT', { path: installed })
  const release = `${name}@${textOf(version)}`
  const cached = join(checkout, '.cache/image/npm', release)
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
