import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { imageFiles, mediaConfigBytes, systemPaths } from '../model/layout.ts'
import {
  encodeManifest,
  type FileDigest,
  type ImageManifest,
  type ManifestFile,
  manifestFiles,
  signatureBytes,
} from '../model/manifest.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { version as musterVersion } from '../../version.ts'
import { signProgram } from '../secure/authenticode.ts'
import { agentFiles } from './agent-files.ts'
import { assemble } from './assemble.ts'
import { checkAccounts, unusableContent } from './unusable-content.ts'
import { writeOutputs } from './write-outputs.ts'
import { paddedConfig } from './media.ts'
import { openSecrets } from './open-secrets.ts'
import { type RootOrder, provideRoot } from './provide-root.ts'
import { extensionNames, extensions } from './distributions/extensions.ts'
import { hasSelinux } from './distributions/normalise.ts'
import { signModules } from './stages/sign-modules.ts'
import { unusedPathsOf } from './packages.ts'
import { withHeartbeat } from './progress.ts'
import { efiFiles, kernelsOf } from './root/boot-parts.ts'
import { missingFor, missingForXfsIn } from './root/contract.ts'
import { trimRoot } from './root/left-out.ts'
import { parseFrom } from './root/open-root.ts'
import type { Root } from './root/root.ts'
import { sbomFile } from './sbom/spdx.ts'
import { readSecureBootKeys } from './secure-boot-keys.ts'
import { levelWarning, processorLevelOf } from './processor-level.ts'
import { type SigningKey, signBytes, signingKey } from './signing.ts'
import { toolsForRoot } from './stages/base.ts'
import { liveFile, makeEntries } from './stages/entries.ts'
import { makeInitrd } from './stages/initrd.ts'
import { emptyDirectory } from './stages/iso.ts'
import { networkInitrd } from './stages/network-initrd.ts'
import { makeSquashfs } from './stages/root.ts'
import { missingForEncryption, signedParameters, signedUki } from './stages/sign.ts'
import {
  type BootMode,
  checkCommandLine,
  commandLineOf,
  entryRelease,
  makeUki,
  type UkiParts,
} from './stages/uki.ts'
import { addVerity, sha256Of, type Verity } from './stages/verity.ts'
import { treeEntries } from './system-files.ts'
import { provideTools, type Purpose } from './tools.ts'
import { checkAirgap } from './airgap.ts'
import { readK3s } from './k3s-program.ts'
import { isForeign } from './emulator.ts'
import { raspberryPiFiles } from './card/raspberry-pi.ts'
import { writeCard } from './card/write-card.ts'
import { encodeEditableRecipes, encodeRecipes } from '../netboot/entry-recipes.ts'
import { wpaSupplicant } from '../boot/wifi.ts'
import { debianSources } from './apt-sources.ts'
import { argumentBytesMax, baseFile, blankArguments, blankKey } from './base/header.ts'
import { writeBase } from './base/write-base.ts'
import { checkoutKit, type ImageKit, installedKit, ownNative } from './kit.ts'
import { installedPackage, nativeNames } from './native-packages.ts'

/** What goes into an image, and where it is written. */
export interface BuildOptions extends RootOrder {
  /** Directory of the ISO and the image's files. */
  readonly output: string
  /** Also writes a card image for this board. */
  readonly board?: 'rpi4' | undefined
  readonly version: string
  readonly epoch: number
  /** zstd level of the root: 3 is quick, 15 and more is for releases. */
  readonly compression: number
  /** Path of an Ed25519 key in PEM. */
  readonly key: string
  /** Writes a base image, signed with `key`, instead of an ISO and an image. */
  readonly asBase?: boolean
  /** Directory of `muster image keys`. Left out: nothing is signed for the firmware. */
  readonly secureBoot?: string
  /** Cloud-config of the install media, checked by the caller. */
  readonly config?: string
  /** Path of the k3s to install as /usr/local/bin/k3s, with a link named `kubectl`. */
  readonly k3s?: string
  /** More words for the kernel's command line, appended to those of the image. */
  readonly kernelArguments: readonly string[]
  /** Directories whose files are added to the root. Later ones take precedence. */
  readonly trees: readonly string[]
  /** Archives of container images for k3s. */
  readonly airgap: readonly string[]
}

/** Result of a build. */
export interface BuildResult {
  /** With `asBase`, this and `image` are the base image. */
  readonly iso: string
  /** The card image, if a board was given. */
  readonly card?: string
  /** The directory with the files of `imageFiles`. */
  readonly image: string
  readonly manifest: ImageManifest
  readonly isoBytes: number
  /** Duration of each stage in milliseconds, in order. */
  readonly stages: readonly { readonly name: string; readonly ms: number }[]
}

/** The smallest slot that an installer creates. */
const slotBytesMin = 512 * 2 ** 20

/**
 * Builds an image and its ISO. The same source, options, root and key give the same bytes. Throws coded errors:
 * ERR_IMAGE_TOOLS, ERR_IMAGE_RIGHTS, ERR_IMAGE_MIRROR, ERR_IMAGE_COMMAND, ERR_IMAGE_CONTENT, ERR_IMAGE_KEY,
 * ERR_IMAGE_CHECKOUT, ERR_IMAGE_CONFIG_SIZE, ERR_IMAGE_COMMAND_LINE, ERR_IMAGE_ROOT, ERR_IMAGE_CONTRACT, ERR_REGISTRY_*,
 * ERR_IMAGE_AIRGAP, ERR_IMAGE_MODULES, ERR_SECURE_BOOT_KEYS.
 */
export async function buildImage(options: BuildOptions): Promise<BuildResult> {
  const stages: { name: string; ms: number }[] = []
  const stage = async <T>(name: string, work: () => Promise<T>): Promise<T> => {
    const begin = performance.now()
    // ^C also ends the stage's programs, whose failure would only confuse.
    const result = await withHeartbeat(name, options.say, work).finally(() =>
      options.signal?.throwIfAborted(),
    )
    const ms = Math.round(performance.now() - begin)
    stages.push({ name, ms })
    options.say(`${name.padEnd(12)}${(ms / 1_000).toFixed(1).padStart(6)} s`)
    return result
  }
  const { say, version, architecture, asBase } = options
  const work = resolve(options.output, '.muster-work')
  const output = asBase ? work : options.output
  const [iso, image] = [join(output, 'muster.iso'), join(output, 'image')]
  // What is wrong with the options is said before the long work.
  refuseForeign(image)
  if (typeof options.root === 'string') parseFrom(options.root)
  paddedConfig(options.config ?? '', mediaConfigBytes)
  const keys = options.secureBoot === undefined ? undefined : readSecureBootKeys(options.secureBoot)
  const named = [...(keys === undefined ? [] : signedParameters), ...options.kernelArguments]
  checkCommandLine([...named, ...(asBase ? [blankKey] : [])])
  const trees = options.trees.flatMap((directory) => treeEntries(directory))
  for (const warning of openSecrets(options.kernelArguments, trees)) say(`warning: ${warning}`)
  await stage('tools', () => prepareBuild(options))
  const key = signingKey(options.key, false)
  const at = (name: string): string => join(work, name)
  emptyDirectory(work)
  try {
    const k3s = options.k3s === undefined ? undefined : await readK3s(options.k3s, architecture, say)
    if (options.airgap.length > 0)
      await stage('airgap', () => checkAirgap(options.airgap, { architecture, k3s, work, say }))
    const { root, added } = await stage('base', () => provideRoot(options, work))
    if (typeof options.root === 'string') checkAccounts(root, options.config, say)
    const own = [...(hasSelinux(root) ? ['selinux=0'] : []), ...named]
    const argumentBytes = asBase ? Math.min(argumentBytesMax, checkCommandLine([...own, blankKey])) : 0
    const kernelArguments = asBase ? [...own, blankArguments(argumentBytes) + blankKey] : own
    checkCommandLine(kernelArguments)
    const signed = keys ? await signModules(root, keys.signer, work) : 0
    if (signed > 0) say(`  signing ${signed} kernel module(s) for Secure Boot`)
    const fresh = typeof options.root !== 'string' && options.root.fresh
    const firmware =
      options.board && (await stage('board', () => raspberryPiFiles(root, { ...options, fresh })))
    const { agent, boot, epochSeconds } = await stage('programs', async () => {
      const [kit, parts] = await Promise.all([
        installedKit() ?? checkoutKit(work),
        bootParts(root, work, options),
      ])
      return {
        agent: await agentFiles(kit, work, architecture),
        boot: parts,
        epochSeconds: sourceDateEpoch(kit),
      }
    })
    const signedLoader = keys === undefined ? boot.loader : signProgram(boot.loader, keys.signer)
    const missing = keys === undefined ? [] : missingForEncryption(root)
    if (missing.length > 0)
      say(`warning: this image cannot unlock an encrypted disk: its root has no ${missing.join(', ')}`)
    const lacking = new Map(extensionNames.map((name) => [name, asBase ? missingFor(root, name).length : 1]))
    const processorLevel = processorLevelOf(root)
    if (processorLevel > 1) say(`warning: ${levelWarning(processorLevel)}`)
    const withoutXfs = missingForXfsIn(root)
    if (withoutXfs.length > 0)
      say(
        `warning: this image installs ext4, and cannot upgrade a machine with XFS: its root lacks ${withoutXfs.join(', ')}`,
      )
    await stage('root', async () => {
      trimRoot(
        root,
        typeof options.root === 'string' ? [] : unusedPathsOf(options.root.packages, options.extensions),
      )
      const additions = {
        ...options,
        added,
        agent,
        loader: signedLoader,
        trust: keys?.trust,
        k3s,
        trees,
        imageKey: asBase ? undefined : key.publicPem,
        epochSeconds,
      }
      writeFileSync(at(sbomFile), await assemble(root, additions, work, say))
      for (const warning of unusableContent(root, kernelArguments)) say(`warning: ${warning}`)
      if (
        asBase &&
        root.list(dirname(systemPaths.imageKeys).slice(1)).includes(basename(systemPaths.imageKeys))
      )
        throw usage(`a base image trusts only its owner's key: remove ${systemPaths.imageKeys} from its root`)
      await makeSquashfs(root, at(imageFiles.root), { epochSeconds, compression: options.compression })
    })
    const verity = await stage('verity', () => addVerity(at(imageFiles.root)))
    const [loader, live] = [at(imageFiles.loader), at(liveFile)]
    await stage('entries', async () => {
      const make = (mode: BootMode, own?: Partial<UkiParts>): Buffer => {
        const osRelease = entryRelease(mode, version, k3s?.version, withoutXfs.length === 0, processorLevel)
        const commandLine = commandLineOf(mode, verity, kernelArguments, architecture)
        const parts = { ...boot, osRelease, commandLine, ...own }
        return keys ? signedUki(mode, parts, keys, missing.length === 0) : makeUki(parts)
      }
      const encode = asBase ? encodeEditableRecipes : encodeRecipes
      const entries = makeEntries(boot, networkInitrd(root, boot.release), make, encode)
      for (const [name, entry] of entries) await writeFile(at(name), entry)
      await writeFile(loader, signedLoader)
    })
    const manifest = await stage('manifest', () => writeManifest(work, options, verity, key))
    const { bytes } = manifest.files[imageFiles.root]
    if (bytes > slotBytesMin)
      say(
        `warning: the image has ${Math.ceil(bytes / 2 ** 20)} MiB: machines with slots of 512 MiB cannot upgrade to it`,
      )
    const parts = { directory: work, loader, live, imageId: verity.imageId, enrolment: keys?.enrolment }
    await stage('iso', () => writeOutputs(parts, { iso, image }, { config: options.config, epochSeconds }))
    const result = { iso, image, manifest, isoBytes: statSync(iso).size, stages }
    if (asBase) {
      const base = join(options.output, baseFile)
      const has = (path: string): boolean => root.file(path) !== undefined
      const content = {
        k3s: k3s?.version ?? (has('usr/local/bin/k3s') ? 'unknown' : ''),
        wifi: has(wpaSupplicant.slice(1)),
        extensions: extensionNames.filter((name) =>
          extensions[name].files ? options.extensions?.includes(name) : lacking.get(name) === 0,
        ),
        argumentBytes,
      }
      await stage('signature', () =>
        writeBase(iso, base, { version, architecture, ...content }, key.privateKey),
      )
      return { ...result, iso: base, image: base }
    }
    const card = join(options.output, 'muster-rpi4.img')
    if (firmware === undefined) {
      if (existsSync(card)) say(`warning: ${card} is from an earlier build: add --board rpi4 to renew it`)
      return result
    }
    await stage('card', () =>
      writeCard(card, { image, manifest, firmware, config: options.config, epochSeconds }),
    )
    return { ...result, card }
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

/** Installs the tools of a build, or says all that is missing. Throws ERR_IMAGE_HOST, ERR_IMAGE_RIGHTS, ERR_IMAGE_TOOLS. */
export async function prepareBuild(
  options: Pick<BuildOptions, 'root' | 'extensions' | 'architecture' | 'board' | 'cache' | 'mirrors' | 'say'>,
): Promise<void> {
  const { root, extensions: wanted = [], architecture, cache } = options
  if (process.platform !== 'linux') throw new MusterError('ERR_IMAGE_HOST')
  debianSources('', options.mirrors)
  const purposes: Purpose[] = ['image']
  if (typeof root !== 'string')
    purposes.push(
      ...toolsForRoot(cache, { ...root, architecture, extensions: wanted }, root.packages, root.fresh),
    )
  if (options.board && !purposes.includes('base')) purposes.push('base')
  if (isForeign(architecture)) purposes.push(architecture)
  if (!ownNative(installedKit(), architecture) && !nativeNames(architecture).every(installedPackage))
    purposes.push('download')
  await provideTools(options.say, purposes)
}

/** What boots an image. All of it is from its root, and nothing from the build machine. */
async function bootParts(
  root: Root,
  work: string,
  { architecture, extensions: wanted = [] }: BuildOptions,
): Promise<Pick<UkiParts, 'stub' | 'kernel' | 'initrd'> & { loader: Buffer; release: string }> {
  const [kernel] = kernelsOf(root)
  const efi = efiFiles(architecture)
  const [stub, loader, program] = [efi.stub, efi.loader, kernel?.image ?? ''].map((path) => root.read(path))
  if (!kernel || !stub || !loader || !program) throw new Error('the root was not checked')
  return {
    stub,
    loader,
    kernel: program,
    release: kernel.release,
    initrd: await makeInitrd(
      root,
      kernel,
      join(work, 'modules'),
      wanted.flatMap((name) => extensions[name].persistent ?? []),
    ),
  }
}

/** The directory is emptied later. Throws ERR_USAGE if it holds anything but the files of an image. */
function refuseForeign(image: string): void {
  const names: readonly string[] = [...Object.values(imageFiles), sbomFile]
  const foreign = existsSync(image) ? readdirSync(image).find((name) => !names.includes(name)) : undefined
  if (foreign === undefined) return
  const detail = `${image} would be replaced, but holds ${foreign}, which is not part of an image: choose another --out`
  throw new MusterError('ERR_USAGE', { detail })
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
    architecture: options.architecture,
    ...verity,
    files: Object.fromEntries(digests) as Record<ManifestFile, FileDigest>,
  }
  const bytes = encodeManifest(manifest)
  writeFileSync(join(directory, imageFiles.manifest), bytes)
  // A machine that trusts the publisher's key must not upgrade to an image without any.
  const signature = options.asBase ? Buffer.alloc(signatureBytes) : signBytes(bytes, key)
  writeFileSync(join(directory, imageFiles.signature), signature)
  return manifest
}

/** Version of an image if none is given. */
export const defaultImageVersion: string = musterVersion

/** Time of all files in an image: SOURCE_DATE_EPOCH, or else the time of the last commit. */
function sourceDateEpoch(kit: ImageKit): number {
  const configured = process.env['SOURCE_DATE_EPOCH'] ?? ''
  return /^\d{1,10}$/.test(configured) ? Number(configured) : kit.epochSeconds
}
