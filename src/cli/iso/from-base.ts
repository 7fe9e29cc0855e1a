import { readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { apiVersion } from '../../api/resources.ts'
import { compareVersions } from '../../core/model/version.ts'
import { MusterError, unreadable, usage } from '../../errors/index.ts'
import { keyText } from '../../os/image/base/header.ts'
import { writeOwnerIso } from '../../os/image/base/owner-iso.ts'
import { type OpenBase, openBase } from '../../os/image/base/read-base.ts'
import { parseKernelArguments } from '../../os/image/kernel-arguments.ts'
import { openSecrets } from '../../os/image/open-secrets.ts'
import { signingKey } from '../../os/image/signing.ts'
import { architectures } from '../../system/architectures.ts'
import { version as ownVersion } from '../../version.ts'
import { archOf, imageDirectory } from '../arch-flag.ts'
import { checkAgainstIso } from '../checked-config.ts'
import type { FlagValues, Invocation } from '../command.ts'
import { buildFlags, checkVersion, extensionsOf, type Needs } from '../commands/image-build.ts'
import { imageKeyPath } from '../image-key.ts'
import { giveToCaller, makeOutput } from '../image-output.ts'
import { formatOf, printResource } from '../render.ts'
import { published } from './published.ts'

/** Flags of a build that also apply to a base. */
const commonFlags = new Set([
  'arch',
  'config',
  'signing-key',
  'out',
  'output',
  'image-version',
  'with',
  'kernel-arguments',
])

interface BaseOrder {
  readonly source: string
  readonly config: string
  readonly needs: Needs
  readonly addApps: (iso: string) => Promise<void>
  /** The version of the ISO, given that of the base. */
  readonly versionFor: (version: string, variant: readonly string[]) => Promise<string>
  /** An older base is refused. */
  readonly lowest: string | undefined
}

/** Makes an ISO from a base image, and returns the version of that base. */
export async function fromBase(
  invocation: Invocation,
  { source, config, needs, addApps, versionFor, lowest }: BaseOrder,
): Promise<string> {
  const { flags, terminal, signal, site } = invocation
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  refuseBuildFlags(invocation, needs)
  const kernelArguments = [
    ...needs.arguments,
    ...parseKernelArguments(flags.text('kernel-arguments') ?? ''),
  ].join(' ')
  const extensions = extensionsOf(invocation)
  for (const warning of openSecrets(kernelArguments.split(' '), [])) say(`warning: ${warning}`)
  const isPlain = /^http:/i.test(source)
  const claimsRelease = basename(source).startsWith(`muster-${ownVersion}-`)
  const trusted = trustedPublisher(invocation) ?? (isPlain || claimsRelease ? published().key : undefined)
  if (trusted === undefined && isPlain)
    throw usage("plain HTTP does not prove who sends the base: pass its publisher's key with --base-key FILE")
  const architecture = archOf(invocation) ?? 'x86_64'
  const download = { environment: terminal.environment, signal, say, staysOnHttps: trusted === undefined }
  await using base = await openBase(source, { ...download, architecture })
  const { publisher, k3s } = base.header
  if (trusted !== undefined && trusted !== publisher)
    throw new MusterError('ERR_BASE_PUBLISHER', { source: base.name, publisher, trusted })
  checkFit(invocation, base, { ...needs, extensions, kernelArguments })
  if (lowest !== undefined && compareVersions(base.header.version, lowest) < 0)
    throw new MusterError('ERR_BASE_MISMATCH', {
      source: base.name,
      detail: `it is version ${base.header.version}, which is older than the ${lowest} of the last ISO`,
      remedy: 'name it with --base if you want to go back',
    })
  if (
    lowest !== undefined &&
    publisher === published().key &&
    compareVersions(base.header.version, ownVersion) < 0
  )
    say(
      `warning: the folder remembers the base ${base.header.version}. For ${ownVersion}, pass its file with --base`,
    )
  const variant = base.header.extensions?.filter((name) => name !== 'qemu-guest-agent') ?? []
  const version = checkVersion(await versionFor(base.header.version, variant))
  const output = flags.text('out') ?? imageDirectory(architecture, site)
  makeOutput(output, terminal)
  const key = signingKey(await imageKeyPath(invocation, true), false)
  let reportedAt = performance.now()
  const onProgress = (share: number): void => {
    if (performance.now() - reportedAt < 5_000) return
    reportedAt = performance.now()
    say(`reading ${base.name}: ${Math.floor(share * 100)} %`)
  }
  const path = join(output, 'muster.iso')
  const check = (part: string): Promise<void> => checkAgainstIso(config, part).then(() => addApps(part))
  const manifest = await writeOwnerIso(base, path, {
    key,
    config,
    version,
    kernelArguments,
    check,
    signal,
    onProgress,
  })
  const isoBytes = statSync(path).size
  giveToCaller([path], terminal)
  if (trusted === undefined && publisher !== published().key) {
    if (published().key !== undefined) say('warning: this base is not signed by the publisher of this muster')
    say(`trusting the base's publisher on first use; compare its key with the published one: ${publisher}`)
  }
  await site?.changeSettings({ baseKey: publisher })
  const resource = {
    apiVersion,
    kind: 'ImageBuild',
    iso: path,
    image: path,
    isoBytes,
    stages: [],
    manifest,
  } as const
  await printResource(terminal, formatOf(invocation), resource, () => `${path}\n`)
  const ofBase = version === base.header.version ? '' : ` (base ${base.header.version})`
  say(`version ${version}${ofBase}, k3s ${k3s || 'none'}, ISO ${(isoBytes / 1e6).toFixed(0)} MB`)
  return base.header.version
}

function refuseBuildFlags({ flags }: Invocation, needs: Needs): void {
  if (needs.secureBoot || flags.isSet('secure-boot'))
    throw usage(
      'Secure Boot and disk encryption need an image that is built with your keys: pass --base none',
    )
  const name = buildOnlyFlag(flags)
  if (name !== undefined)
    throw usage(
      `--${name} cannot change a base image: leave it out (--forget ${name}, if the folder remembers it), or build with --base none`,
    )
}

/** The first of these flags that no base can satisfy. */
export function buildOnlyFlag(flags: FlagValues): string | undefined {
  return Object.entries(buildFlags).find(([name, flag]) => {
    const value = flags.text(name)
    const isGiven = flag.default === undefined ? flags.isSet(name) : value !== flag.default
    return isGiven && !commonFlags.has(name) && !(name === 'k3s' && value === 'none')
  })?.[0]
}

function trustedPublisher({ flags, site }: Invocation): string | undefined {
  const path = flags.text('base-key')
  if (path === undefined) return site?.settings().baseKey
  try {
    return keyText(readFileSync(path))
  } catch (error) {
    throw 'syscall' in (error as Error)
      ? unreadable(path, error)
      : usage(`--base-key ${path} is not a key in PEM format`)
  }
}

/** Throws ERR_BASE_MISMATCH if the machines could not boot this base, or not run their configuration on it. */
function checkFit(
  invocation: Invocation,
  { name: source, header }: OpenBase,
  needs: Needs & { readonly extensions: readonly string[]; readonly kernelArguments: string },
): void {
  const { flags, site } = invocation
  const refuse = (detail: string, remedy: string): never => {
    throw new MusterError('ERR_BASE_MISMATCH', { source, detail, remedy })
  }
  const [found, wanted] = [header.architecture, archOf(invocation) ?? 'x86_64'].map(
    (each) => architectures[each].name,
  )
  if (found !== wanted)
    refuse(`it is for ${found}, not ${wanted}`, `pass --arch ${found} if your machines have that`)
  if (header.k3s === '' && needs.k3s && (flags.text('k3s') ?? site?.settings().k3s) !== 'none')
    refuse('it has no k3s', 'accept that with --k3s none')
  if (header.k3s !== '' && flags.isSet('k3s')) refuse('it contains k3s', 'leave out --k3s none')
  if (needs.wifi && !header.wifi) refuse('it has no Wi-Fi drivers', 'build with --base none')
  const { extensions = ['qemu-guest-agent', ...(header.wifi ? ['wifi'] : [])], argumentBytes = 0 } = header
  const absent = needs.extensions.filter((name) => !extensions.includes(name))
  if (absent.length > 0)
    refuse(`it lacks ${absent.join(', ')}`, 'take a base that has it, or build with --base none')
  // A space separates them from what follows.
  if (needs.kernelArguments !== '' && Buffer.byteLength(needs.kernelArguments) >= argumentBytes)
    refuse(
      `it has room for ${Math.max(0, argumentBytes - 1)} bytes of kernel arguments`,
      `${argumentBytes === 0 ? 'take a base of 0.5.0 or later' : 'shorten them'}, or build with --base none`,
    )
}
