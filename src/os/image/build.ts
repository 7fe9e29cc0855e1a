import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { spawnSync } from 'node:child_process'
import { imageFiles, mediaConfigBytes } from '../model/layout.ts'
import {
  encodeManifest,
  type FileDigest,
  type ImageManifest,
  type ManifestFile,
  manifestFiles,
} from '../model/manifest.ts'
import { MusterError } from '../../errors/index.ts'
import { version as musterVersion } from '../../version.ts'
import { agentFiles, repository } from './agent-files.ts'
import { lateUnits, readUnits, unitsAmong } from './late-units.ts'
import { writeOutputs } from './write-outputs.ts'
import { paddedConfig } from './media.ts'
import { openSecrets } from './open-secrets.ts'
import type { KernelFlavour } from './packages.ts'
import { withHeartbeat } from './progress.ts'
import { runProgram } from './run.ts'
import { type SigningKey, signBytes, signingKey } from './signing.ts'
import { openBase, provideBase } from './stages/base.ts'
import { makeInitrd } from './stages/initrd.ts'
import { emptyDirectory } from './stages/iso.ts'
import { makeSquashfs } from './stages/root.ts'
import { type BootMode, checkCommandLine, commandLineOf, entryRelease, makeUki } from './stages/uki.ts'
import { addVerity, sha256Of, type Verity } from './stages/verity.ts'
import { k3sEntries, systemEntries, treeEntries } from './system-files.ts'
import type { NewEntry } from './tar.ts'
import { efiFiles, provideTools } from './tools.ts'

/** What goes into an image, and where it is written. */
export interface BuildOptions {
  /** Directory of the ISO and the image's files. */
  readonly output: string
  /** Directory for what later builds reuse: the Debian root, Node without symbols, a signing key. */
  readonly cache: string
  readonly version: string
  readonly epoch: number
  readonly kernel: KernelFlavour
  /** zstd level of the root: 3 is quick, 15 and more is for releases. */
  readonly compression: number
  /** Path of an Ed25519 key in PEM. By default, a key in the cache is used. */
  readonly key?: string
  /** Cloud-config of the install media, checked by the caller. */
  readonly config?: string
  /** Path of the k3s to install as /usr/local/bin/k3s, with a link named `kubectl`. */
  readonly k3s?: string
  /** More words for the kernel's command line, appended to those of the image. */
  readonly kernelArguments: readonly string[]
  /** More Debian packages. */
  readonly packages: readonly string[]
  /** Makes a new Debian root with the newest packages, instead of using the cached one. */
  readonly fresh?: boolean
  /** Directories whose files are added to the root. Later ones take precedence. */
  readonly trees: readonly string[]
  /** Archives of container images for k3s. */
  readonly airgap: readonly string[]
  readonly say: (line: string) => void
}

/** Result of a build. */
export interface BuildResult {
  readonly iso: string
  /** The directory with the files of `imageFiles`. */
  readonly image: string
  readonly manifest: ImageManifest
  readonly isoBytes: number
  /** Duration of each stage in milliseconds, in order. */
  readonly stages: readonly { readonly name: string; readonly ms: number }[]
}

/** Directory for container images. The initrd links them to where k3s looks, which is on a partition of its own. */
const airgapDirectory = 'usr/lib/muster/airgap'

/**
 * Builds an image and its ISO. The same source, options, cached root and key give the same bytes. Throws coded errors:
 * ERR_IMAGE_TOOLS, ERR_IMAGE_RIGHTS, ERR_IMAGE_MIRROR, ERR_IMAGE_COMMAND, ERR_IMAGE_CONTENT, ERR_IMAGE_KEY,
 * ERR_IMAGE_CHECKOUT, ERR_IMAGE_CONFIG_SIZE, ERR_IMAGE_COMMAND_LINE.
 */
export async function buildImage(options: BuildOptions): Promise<BuildResult> {
  const stages: { name: string; ms: number }[] = []
  const stage = async <T>(name: string, work: () => Promise<T>): Promise<T> => {
    const begin = performance.now()
    const result = await withHeartbeat(name, options.say, work)
    const ms = Math.round(performance.now() - begin)
    stages.push({ name, ms })
    options.say(`${name.padEnd(12)}${(ms / 1_000).toFixed(1).padStart(6)} s`)
    return result
  }
  for (const directory of [options.output, options.cache]) mkdirSync(directory, { recursive: true })
  const image = join(options.output, 'image')
  refuseForeign(image)
  // What is wrong with the options is said before the long work.
  paddedConfig(options.config ?? '', mediaConfigBytes)
  checkCommandLine(options.kernelArguments)
  const trees = options.trees.flatMap((directory) => treeEntries(directory))
  for (const warning of openSecrets(options.kernelArguments, trees)) options.say(`warning: ${warning}`)
  await stage('tools', () => provideTools(options.say))
  const epochSeconds = sourceDateEpoch()
  const key = signingKey(options.key ?? join(options.cache, 'signing.key'), options.key === undefined)
  const base = await stage('base', () =>
    provideBase(options.cache, options.kernel, options.packages, options),
  )
  const work = join(options.output, '.muster-work')
  emptyDirectory(work)
  const k3sVersion = options.k3s && (await versionOfK3s(options.k3s))
  const initrd = join(work, 'initrd')
  const [files] = await stage('programs', () =>
    Promise.all([agentFiles(options.cache, work), makeInitrd(base.initrdTree, initrd)]),
  )
  const root = join(work, imageFiles.root)
  await stage('root', async () => {
    const late = lateUnits([...unitsAmong(trees), ...(await readUnits(openBase(base)))])
    const ours = [...rootFiles(options, files, key), ...late, ...trees]
    const { compression } = options
    await makeSquashfs({ base: openBase(base), files: ours }, root, { epochSeconds, compression })
  })
  const verity = await stage('verity', () => addVerity(root))
  const live = join(work, 'live.efi')
  await stage('entries', async () => {
    const outputs: Readonly<Record<BootMode, string>> = {
      installed: join(work, imageFiles.installed),
      recovery: join(work, imageFiles.recovery),
      live,
    }
    for (const [mode, output] of Object.entries(outputs) as [BootMode, string][]) {
      const parts = { stub: efiFiles.stub, kernel: base.kernel, initrd }
      const osRelease = entryRelease(mode, options.version, k3sVersion)
      const commandLine = commandLineOf(mode, verity, options.kernelArguments)
      await makeUki({ ...parts, osRelease, commandLine }, output)
    }
    copyFileSync(efiFiles.loader, join(work, imageFiles.loader))
  })
  const manifest = await stage('manifest', () => writeManifest(work, options, verity, key))
  const iso = join(options.output, 'muster.iso')
  await stage('iso', () =>
    writeOutputs(
      { directory: work, loader: efiFiles.loader, live, imageId: verity.imageId },
      { iso, image },
      { config: options.config, epochSeconds },
    ),
  )
  rmSync(work, { recursive: true, force: true })
  return { iso, image, manifest, isoBytes: statSync(iso).size, stages }
}

/** The directory is emptied later. Throws ERR_USAGE if it holds anything but the files of an image. */
function refuseForeign(image: string): void {
  const names: readonly string[] = Object.values(imageFiles)
  const foreign = existsSync(image) ? readdirSync(image).find((name) => !names.includes(name)) : undefined
  if (foreign === undefined) return
  const detail = `${image} would be replaced, but holds ${foreign}, which is not part of an image: choose another --out`
  throw new MusterError('ERR_USAGE', { detail })
}

/** What a k3s says of itself; `unknown` if it does not run here, because it is for another processor. */
async function versionOfK3s(program: string): Promise<string> {
  const output = await runProgram([program, '--version']).catch(() => '')
  return /k3s version (\S+)/.exec(output)?.[1] ?? 'unknown'
}

/** Files that are added to the Debian root. If two have the same path, the later one counts. */
function rootFiles(options: BuildOptions, agent: readonly NewEntry[], key: SigningKey): readonly NewEntry[] {
  const { version, epoch } = options
  return [
    ...systemEntries({ version, epoch, imageKey: key.publicPem }),
    ...agent,
    ...(options.k3s === undefined ? [] : k3sEntries(readFileSync(options.k3s))),
    ...options.airgap.map((from): NewEntry => {
      const path = `${airgapDirectory}/${basename(from)}`
      return { path, kind: 'file', mode: 0o644, from }
    }),
  ]
}

async function writeManifest(
  directory: string,
  options: BuildOptions,
  verity: Verity,
  key: SigningKey,
): Promise<ImageManifest> {
  const digest = async (name: ManifestFile): Promise<readonly [ManifestFile, FileDigest]> => {
    const path = join(directory, name)
    return [name, { bytes: statSync(path).size, sha256: await sha256Of(path) }]
  }
  const digests: (readonly [ManifestFile, FileDigest])[] = []
  for (const name of manifestFiles) digests.push(await digest(name))
  const manifest: ImageManifest = {
    format: 1,
    version: options.version,
    epoch: options.epoch,
    architecture: 'x86_64',
    ...verity,
    files: Object.fromEntries(digests) as Record<ManifestFile, FileDigest>,
  }
  const bytes = encodeManifest(manifest)
  writeFileSync(join(directory, imageFiles.manifest), bytes)
  writeFileSync(join(directory, imageFiles.signature), signBytes(bytes, key))
  return manifest
}

/** Cache directory that all builds of this checkout share. */
export const imageCache: string = join(repository, '.cache/image')

/** Version of an image if none is given. */
export const defaultImageVersion: string = musterVersion

/** Time of all files in an image: SOURCE_DATE_EPOCH, or else the time of the last commit. */
function sourceDateEpoch(): number {
  const configured = process.env['SOURCE_DATE_EPOCH']
  if (configured !== undefined && /^\d{1,10}$/.test(configured)) return Number(configured)
  // root may build another user's checkout, which git refuses otherwise.
  const trust = ['-c', `safe.directory=${repository}`]
  const log = ['-C', repository, 'log', '-1', '--format=%ct']
  const { stdout } = spawnSync('git', [...trust, ...log], { encoding: 'utf8' })
  // Without git, `stdout` is null.
  return Number((stdout as string | null)?.trim()) || 1_735_689_600
}
