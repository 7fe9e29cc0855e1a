import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { apiVersion } from '../../api/resources.ts'
import type { BuildOptions } from '../../os/image/build.ts'
import {
  type DebianRelease,
  defaultRecipe,
  type KernelFlavour,
  kernelFlavours,
  suites,
} from '../../os/image/packages.ts'
import {
  type ExtensionName,
  extensionNames,
  parseExtensions,
} from '../../os/image/distributions/extensions.ts'
import { parseKernelArguments } from '../../os/image/kernel-arguments.ts'
import { versionPattern } from '../../os/model/entry-name.ts'
import { usage, wholeNumber } from '../arguments.ts'
import { type Command, type Flag, type Invocation, outputFlag } from '../command.ts'
import { checkAgainstIso, mediaConfig } from '../checked-config.ts'
import { checkSameRelease, k3sFile, k3sVersion, tagOf } from '../k3s-release.ts'
import { formatOf, printResource } from '../render.ts'
import { archFlag, archOf, imageDirectory } from '../arch-flag.ts'
import { imageKeyPath } from '../image-key.ts'
import { giveToCaller, makeOutput } from '../image-output.ts'

export const configFlag: Flag = {
  inSite: (site, typed) => (typed.isSet('as-base') ? undefined : site.path('config')),
  type: 'string',
  value: 'FILE',
  summary: 'cloud-config to put on the ISO; `-` reads stdin',
}

export const withFlag: Flag = {
  type: 'string',
  mayBeEmpty: true,
  value: 'A,B',
  multiple: true,
  summary: `extensions: ${extensionNames.join(', ')}`,
}

/** Throws ERR_USAGE. */
export function extensionsOf({ flags }: Invocation): readonly ExtensionName[] {
  return parseExtensions([...flags.texts('with'), flags.isSet('wifi') ? 'wifi' : ''])
}

export const buildFlags: Readonly<Record<string, Flag>> = {
  from: {
    group: 'Image contents',
    type: 'string',
    value: 'ROOT',
    summary: 'root filesystem: oci:, oci-archive:, docker-archive:, dir: or tar:',
  },
  ...archFlag('amd64'),
  board: {
    group: 'Kernel and hardware',
    type: 'string',
    value: 'BOARD',
    choices: ['rpi4'],
    summary: 'also write a card image for this board; implies --arch arm64',
  },
  config: { ...configFlag, group: 'Build' },
  k3s: {
    group: 'Image contents',
    type: 'string',
    value: 'PATH',
    summary: "path to k3s, a version to download, 'none', or 'contract' for the test double",
  },
  airgap: {
    group: 'Image contents',
    type: 'string',
    value: 'FILE',
    multiple: true,
    summary: "container images for k3s: an archive, a version to download, or 'none'",
  },
  debian: {
    group: 'Image contents',
    type: 'string',
    value: 'RELEASE',
    choices: Object.keys(suites),
    summary: 'Debian release (default: 13)',
  },
  mirror: {
    group: 'Build',
    type: 'string',
    value: 'URL',
    multiple: true,
    summary: 'Debian mirror, or a line of sources.list ($MUSTER_DEBIAN_MIRROR)',
  },
  firmware: {
    group: 'Kernel and hardware',
    type: 'string',
    value: 'SET',
    choices: ['common', 'none'],
    summary: 'microcode and firmware of network cards (default: common)',
  },
  with: withFlag,
  wifi: { group: 'Kernel and hardware', type: 'boolean', summary: 'the same as --with wifi' },
  packages: {
    group: 'Image contents',
    type: 'string',
    mayBeEmpty: true,
    value: 'A,B',
    multiple: true,
    summary: 'additional Debian packages; those of DKMS are compiled',
  },
  fresh: {
    group: 'Image contents',
    type: 'boolean',
    summary: 'fetch the latest Debian packages, including security fixes',
  },
  tree: {
    group: 'Image contents',
    type: 'string',
    value: 'DIR',
    multiple: true,
    summary: 'files to add to the root filesystem',
  },
  kernel: {
    group: 'Kernel and hardware',
    type: 'string',
    value: 'FLAVOUR',
    choices: kernelFlavours,
    summary: 'kernel drivers: common (the default), all, or VMs only',
  },
  'kernel-arguments': {
    group: 'Kernel and hardware',
    type: 'string',
    mayBeEmpty: true,
    value: 'ARGS',
    summary: "additional kernel arguments, such as 'console=ttyS1,115200'",
  },
  'image-version': {
    group: 'Image version and signature',
    type: 'string',
    value: 'V',
    summary: 'image version (default: the muster version)',
  },
  epoch: {
    group: 'Image version and signature',
    type: 'string',
    value: 'N',
    default: '0',
    summary: 'downgrade protection: nodes reject an epoch lower than one they have run',
  },
  'signing-key': {
    group: 'Image version and signature',
    type: 'string',
    value: 'FILE',
    summary: "Ed25519 key in PEM format (default: the site's, or ~/.config/muster/signing.key)",
  },
  'secure-boot': {
    group: 'Image version and signature',
    type: 'string',
    value: 'DIR',
    inSite: (site, typed) => (typed.isSet('as-base') ? undefined : site.secureBootKeys()),
    summary: 'sign for Secure Boot with the keys from `muster image keys`',
  },
  compression: {
    group: 'Build',
    type: 'string',
    value: 'LEVEL',
    default: '3',
    summary: 'zstd level; use 15 or higher for releases',
  },
  out: {
    group: 'Build',
    type: 'string',
    value: 'DIR',
    summary: 'output directory (default: out in a site folder, else .cache/image)',
  },
  ...outputFlag,
}

export const imageBuildCommand: Command = {
  path: ['image', 'build'],
  summary: 'Build an OS image and the ISO that installs it',
  description: `Needs Linux. With --from, it adds muster to a container image or another root filesystem. Otherwise it builds and
caches a Debian root filesystem with mmdebstrap, as root or in a user namespace. Builds are
reproducible: the same source, root, options and key produce the same bytes. Writes \`muster.iso\` and the \`image\`
directory, which is the source for upgrades. Only the ISO contains the configuration and its secrets.`,
  flags: {
    ...buildFlags,
    'as-base': {
      type: 'boolean',
      summary: 'write only `muster.base`, a generic image for `muster iso --base`',
    },
  },
  everyday: ['from', 'k3s', 'image-version', 'out'],
  examples: [
    'muster image build',
    'muster image build --from oci:registry.example.com/edge/root:1 --image-version 1.0.0',
    'muster image build --k3s v1.36.8 --airgap v1.36.8',
    'muster image build --board rpi4 --k3s v1.36.8',
    'muster image build --secure-boot secrets/secure-boot',
    'muster image build --image-version 1.4.0 --epoch 2 --signing-key release.pem --compression 19',
  ],
  run: async (invocation) => {
    const { flags, site, terminal } = invocation
    const asBase = flags.isSet('as-base')
    const other = ['config', 'secure-boot', 'board'].find((name) => asBase && flags.isSet(name))
    if (other !== undefined) throw usage(`a base image is generic: leave out --${other}`)
    const path = flags.text('config')
    const config =
      path === undefined
        ? undefined
        : await mediaConfig(invocation, path, flags.text('out') ?? site?.path('output'))
    const { flags: saved = {}, apps = {} } = site?.settings().image ?? {}
    const leftOut = [...Object.keys(saved).filter((name) => !flags.isSet(name)), ...Object.keys(apps)]
    if (leftOut.length > 0 && !asBase)
      terminal.stderr.write(
        `warning: unlike \`muster iso\`, this leaves out the folder's ${leftOut.join(', ')}\n`,
      )
    await build(asBase || site !== undefined ? withK3s(invocation, k3sVersion) : invocation, config)
  },
}

/** @param config checked by the caller */
export async function build(
  invocation: Invocation,
  config: string | undefined,
  addToIso?: (iso: string) => Promise<void>,
): Promise<void> {
  const { flags, terminal } = invocation
  const { buildImage, defaultImageVersion, prepareBuild } = await import('../../os/image/build.ts')
  const { checkK3s } = await import('../../os/image/k3s-program.ts')
  const { imageCache } = await import('../../os/image/kit.ts')
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const version = checkVersion(flags.text('image-version') ?? defaultImageVersion)
  const kernelArguments = parseKernelArguments(flags.text('kernel-arguments') ?? '')
  const extensions = extensionsOf(invocation)
  const wanted = rootOf(invocation)
  const board = boardOf(invocation)
  const architecture = archOf(invocation) ?? (board === undefined ? 'x86_64' : 'aarch64')
  const output = flags.text('out') ?? imageDirectory(architecture, invocation.site)
  const [secureBoot, mirrors, asBase] = [
    flags.text('secure-boot'),
    flags.texts('mirror'),
    flags.isSet('as-base'),
  ]
  const epoch = wholeNumber('epoch', flags.text('epoch') ?? '', 0, 999_999_999)
  const compression = wholeNumber('compression', flags.text('compression') ?? '', 1, 22)
  const needs = await needsOf(config ?? '')
  if (needs.secureBoot && secureBoot === undefined)
    throw usage(
      invocation.site === undefined
        ? 'the configuration encrypts disks, which needs --secure-boot DIR: see `muster image keys --help`'
        : 'the configuration encrypts disks, which needs Secure Boot: run `muster image keys` first',
    )
  if (needs.wifi && typeof wanted !== 'string' && !extensions.includes('wifi'))
    throw usage('the configuration has `wifi`, which needs --wifi')
  const named = ['contract', 'none'].includes(flags.text('k3s') ?? '') ? undefined : flags.text('k3s')
  const archives = flags.texts('airgap').filter((each) => each !== 'none')
  checkSameRelease(named, archives)
  const files = [named ?? [], archives].flat().filter((each) => tagOf(each) === undefined)
  const missing = [...files, ...flags.texts('tree')].find((path) => !existsSync(path))
  if (missing !== undefined) throw usage(`${missing} does not exist`)
  if (named !== undefined && files.includes(named)) checkK3s(named, architecture)
  makeOutput(output, terminal)
  const contract = flags.text('k3s') === 'contract' ? await contractTree(output) : undefined
  const root =
    typeof wanted === 'string'
      ? wanted
      : { ...wanted, packages: [...wanted.packages, ...(contract?.packages ?? [])] }
  // What is missing is said before anything is downloaded.
  await prepareBuild({ root, extensions, architecture, board, cache: imageCache, mirrors, say })
  const key = await imageKeyPath(invocation, true)
  const k3s = named && (await k3sFile(named, 'program', invocation, architecture))
  const airgap: string[] = []
  for (const each of archives) airgap.push(await k3sFile(each, 'airgap', invocation, architecture))
  if (contract !== undefined && typeof root === 'string')
    say(`the test double needs these packages in the root: ${contract.packages.join(', ')}`)
  const result = await buildImage({
    output,
    cache: imageCache,
    architecture,
    board,
    version,
    epoch,
    root,
    extensions,
    mirrors,
    asBase,
    kernelArguments: [...needs.arguments, ...kernelArguments],
    signal: invocation.signal,
    compression,
    trees: [...(contract === undefined ? [] : [contract.tree]), ...flags.texts('tree')],
    airgap,
    say,
    key,
    ...(secureBoot === undefined ? {} : { secureBoot }),
    ...(config === undefined ? {} : { config }),
    ...(k3s === undefined ? {} : { k3s }),
  })
  const { iso, image, card, manifest, isoBytes, stages } = result
  const made = asBase ? [iso] : [iso, image, card ?? []].flat()
  giveToCaller([...made, ...(asBase ? [] : readdirSync(image).map((name) => join(image, name)))], terminal)
  if (config !== undefined) await checkAgainstIso(config, iso)
  await addToIso?.(iso)
  const resource = {
    apiVersion,
    kind: 'ImageBuild',
    iso,
    image,
    ...(card && { card }),
    isoBytes,
    stages,
    manifest,
  } as const
  await printResource(terminal, formatOf(invocation), resource, () => `${made.join('\n')}\n`)
  say(`version ${manifest.version}, image ${manifest.imageId}, ISO ${(isoBytes / 1e6).toFixed(0)} MB`)
}

/** Throws ERR_USAGE. */
export function checkVersion(version: string): string {
  if (versionPattern.test(version)) return version
  throw usage(`--image-version may only contain letters, digits and . ~ ^ -, not '${version}'`)
}

/** Throws ERR_USAGE if the board could not boot an image with these flags. */
function boardOf({ flags }: Invocation): BuildOptions['board'] {
  if (!flags.isSet('board')) return undefined
  // Before Linux 6.8, the board's watchdog cannot wait longer than 15 seconds.
  const unusable = { arch: 'amd64', kernel: 'cloud', debian: '12' }
  const found = Object.entries(unusable).find(([name, value]) => flags.text(name) === value)
  if (found !== undefined) throw usage(`a Raspberry Pi cannot boot an image with --${found.join(' ')}`)
  if (flags.isSet('secure-boot'))
    throw usage('a Raspberry Pi cannot boot with Secure Boot: omit --secure-boot')
  return 'rpi4'
}

/** What a configuration requires of its image. */
export interface Needs extends Readonly<Record<'k3s' | 'wifi' | 'secureBoot', boolean>> {
  /** For the kernel. */
  readonly arguments: readonly string[]
}

export async function needsOf(text: string): Promise<Needs> {
  const { everyConfig } = await import('../../config/index.ts')
  const { readInstallOptions } = await import('../../os/install/install-options.ts')
  const configs = everyConfig({ path: '', text })
  const options = configs.map(({ machine }) => readInstallOptions(machine.install).options)
  return {
    k3s: configs.length === 0 || configs.some(({ k3s }) => k3s.enabled),
    wifi: configs.some(({ machine }) => machine.wifi !== undefined),
    secureBoot: options.some(({ encrypt }) => encrypt === 'tpm'),
    arguments: options[0]?.kernelArguments ?? [],
  }
}

/** Fills in `--k3s` from the site's settings, and `--airgap` with the container images of that release. */
export function withK3s(invocation: Invocation, otherwise: string): Invocation {
  const { flags, site } = invocation
  const saved = flags.texts('forget').includes('k3s') ? undefined : site?.settings().k3s
  const ofSite =
    site && saved && existsSync(resolve(site.directory, saved)) ? resolve(site.directory, saved) : saved
  const k3s = flags.text('k3s') ?? ofSite ?? otherwise
  const complete = flags.isSet('airgap') || tagOf(k3s) === undefined ? flags : flags.with('airgap', k3s)
  return { ...invocation, flags: complete.with('k3s', k3s) }
}

function rootOf(invocation: Invocation): BuildOptions['root'] {
  const { flags } = invocation
  const from = flags.text('from')
  const packages = flags.texts('packages').flatMap((list) => list.split(',').filter(Boolean))
  if (from !== undefined) {
    const given = ['debian', 'firmware', 'kernel'].find((name) => flags.text(name) !== undefined)
    const other = packages.length > 0 ? 'packages' : flags.isSet('fresh') ? 'fresh' : given
    if (other !== undefined)
      throw usage(`--${other} is for the default root: with --from, change the Dockerfile instead`)
    return from
  }
  const kernel = (flags.text('kernel') ?? defaultRecipe.kernel) as KernelFlavour
  const hardware = extensionsOf(invocation).find((name) => /^(wifi|gpu-|nvidia)/.test(name))
  if (kernel === 'cloud' && hardware !== undefined)
    throw usage(`--kernel cloud has no drivers for ${flags.isSet('wifi') ? '--wifi' : hardware}`)
  return {
    debian: (flags.text('debian') ?? defaultRecipe.debian) as DebianRelease,
    kernel,
    // Virtual machines need neither microcode nor firmware.
    firmware: (flags.text('firmware') ?? (kernel === 'cloud' ? 'none' : 'common')) === 'common',
    packages,
    fresh: flags.isSet('fresh'),
  }
}

/** Creates a tree with the k3s test double for an image, and returns the Debian packages that it needs. */
async function contractTree(output: string): Promise<{ tree: string; packages: readonly string[] }> {
  const { runProgram } = await import('../../os/image/run.ts')
  const { isCheckout, repository } = await import('../../os/image/kit.ts')
  const tree = join(output, 'contract')
  const program = join(repository, 'simulations/k3s-contract/image-tree.ts')
  if (!isCheckout) throw usage('--k3s contract works only in a checkout of muster')
  const packages = await runProgram([process.execPath, program, tree])
  return { tree, packages: packages.trim().split(/\s+/) }
}
