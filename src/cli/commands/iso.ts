import { readFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { apiVersion } from '../../api/resources.ts'
import { MusterError, unreadable, usage } from '../../errors/index.ts'
import type { OpenBase } from '../../os/image/base/read-base.ts'
import { architectures } from '../../system/architectures.ts'
import { mediaFlags } from '../apps/flags.ts'
import { archOf, imageDirectory } from '../arch-flag.ts'
import { checkAgainstIso, checkedConfig } from '../checked-config.ts'
import type { Command, Invocation } from '../command.ts'
import { imageKeyPath } from '../image-key.ts'
import { giveToCaller, makeOutput } from '../image-output.ts'
import { k3sVersion } from '../k3s-release.ts'
import { passphraseFlag } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { build, buildFlags, type Needs, needsOf, withK3s } from './image-build.ts'

export const isoCommand: Command = {
  path: ['iso'],
  summary: "Make the ISO that installs and upgrades a site's machines",
  description: `With --base, verifies a base image and adds your configuration and image key. That takes seconds, on any system and
without root. A site folder remembers the base and its publisher. Without a base, builds the image as
\`muster image build\` does, with k3s and its container images. The ISO contains the token, so keep it private.`,
  flags: {
    base: {
      type: 'string',
      value: 'SOURCE',
      summary: 'base image: a file, a URL, `oci:…`, or `none` to build ($MUSTER_BASE)',
    },
    'base-key': {
      type: 'string',
      value: 'FILE',
      summary: "public key of the base's publisher (default: that of the site's first base)",
    },
    ...buildFlags,
    ...mediaFlags,
    ...passphraseFlag,
    out: { type: 'string', value: 'DIR', summary: 'output directory (default: out)' },
  },
  examples: [
    'muster iso',
    'muster iso --base muster-0.4.0-amd64.base --base-key muster-base.pub',
    'muster iso --base oci:registry.example.com/base:0.4.0 --arch arm64',
    'muster iso --config site.yaml --k3s none',
  ],
  run: iso,
}

/** Flags of a build that also apply to a base. */
const commonFlags = new Set(['arch', 'config', 'key', 'out', 'output'])

async function iso(typed: Invocation): Promise<void> {
  const { terminal, site } = typed
  const path = typed.flags.text('config')
  if (path === undefined) throw usage('run this in a site folder (`muster init NAME`), or pass --config FILE')
  const flags = site !== undefined || typed.flags.isSet('out') ? typed.flags : typed.flags.with('out', 'out')
  const invocation = { ...typed, flags }
  const config = await checkedConfig(path, terminal)
  const needs = await needsOf(config)
  const source = await baseOf(invocation)
  await using stack = new AsyncDisposableStack()
  const addApps = await appsOf(invocation, config, stack)
  if (source !== 'none') await fromBase(invocation, source, config, needs, addApps)
  else if (flags.isSet('base-key')) throw usage('--base-key needs --base')
  else {
    const complete = needs.wifi && !flags.isSet('from') ? flags.with('wifi', 'true') : flags
    await build(withK3s({ ...invocation, flags: complete }, needs.k3s ? k3sVersion : 'none'), config, addApps)
  }
  terminal.stderr.write(
    'Write the ISO to a USB stick, and boot the machines from it. It contains the token.\n',
  )
  if (site !== undefined)
    terminal.stderr.write(
      'Then run `muster kubeconfig --wait`. To upgrade running nodes: `muster rollout start`.\n',
    )
}

/** Opens the releases of `--app`, and returns what adds them to an ISO. */
async function appsOf(
  invocation: Invocation,
  config: string,
  stack: AsyncDisposableStack,
): Promise<(iso: string) => Promise<void>> {
  const { flags, signal } = invocation
  const given = Object.keys(mediaFlags).find((name) => flags.isSet(name))
  if (given === undefined) return async () => undefined
  if (given !== 'app') throw usage(`--${given} needs --app`)
  if (flags.isSet('board'))
    throw usage('a card image carries no applications: use `muster app apply` or a stick')
  const { appsForIso } = await import('../apps/media.ts')
  const { appendToIso } = await import('../../apps/iso-pack.ts')
  const content = await appsForIso(
    invocation,
    config,
    architectures[archOf(invocation) ?? 'x86_64'].name,
    stack,
  )
  return (path) => appendToIso(path, content, signal)
}

async function baseOf({ flags, site, terminal }: Invocation): Promise<string> {
  const { isRemote } = await import('../../os/image/base/read-base.ts')
  const saved = site?.settings().base
  const ofSite =
    site && saved && saved !== 'none' && !isRemote(saved) ? resolve(site.directory, saved) : saved
  return flags.text('base') ?? (ofSite || terminal.environment['MUSTER_BASE'] || 'none')
}

async function fromBase(
  invocation: Invocation,
  source: string,
  config: string,
  needs: Needs,
  addApps: (iso: string) => Promise<void>,
): Promise<void> {
  const { flags, terminal, signal, site } = invocation
  const { isRemote, openBase } = await import('../../os/image/base/read-base.ts')
  const { writeOwnerIso } = await import('../../os/image/base/owner-iso.ts')
  const { signingKey } = await import('../../os/image/signing.ts')
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  refuseBuildFlags(invocation, needs)
  const trusted = await trustedPublisher(invocation)
  if (trusted === undefined && /^http:/i.test(source))
    throw usage("plain HTTP does not prove who sends the base: pass its publisher's key with --base-key FILE")
  const architecture = archOf(invocation) ?? 'x86_64'
  const download = { environment: terminal.environment, signal, say, staysOnHttps: trusted === undefined }
  await using base = await openBase(source, { ...download, architecture })
  const { publisher, version, k3s } = base.header
  if (trusted !== undefined && trusted !== publisher)
    throw new MusterError('ERR_BASE_PUBLISHER', { source: base.name, publisher, trusted })
  checkFit(invocation, base, needs)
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
  const manifest = await writeOwnerIso(base, path, { key, config, check, signal, onProgress })
  const isoBytes = statSync(path).size
  giveToCaller([path], terminal)
  if (trusted === undefined)
    say(`trusting the base's publisher on first use; compare its key with the published one: ${publisher}`)
  // The settings may be committed, so they get no password of a URL.
  const change = {
    baseKey: publisher,
    ...(flags.isSet('base') && { base: isRemote(source) ? base.name : resolve(source) }),
  }
  if (site !== undefined && (flags.isSet('base') || site.settings().baseKey !== publisher))
    await site.changeSettings(change)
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
  say(`version ${version}, k3s ${k3s || 'none'}, ISO ${(isoBytes / 1e6).toFixed(0)} MB`)
}

function refuseBuildFlags({ flags }: Invocation, needs: Needs): void {
  if (needs.secureBoot || flags.isSet('secure-boot'))
    throw usage(
      'Secure Boot and disk encryption need an image that is built with your keys: pass --base none',
    )
  for (const [name, flag] of Object.entries(buildFlags)) {
    const value = flags.text(name)
    const isGiven = flag.default === undefined ? flags.isSet(name) : value !== flag.default
    if (isGiven && !commonFlags.has(name) && !(name === 'k3s' && value === 'none'))
      throw usage(`--${name} cannot change a base image: leave it out, or build with --base none`)
  }
}

async function trustedPublisher({ flags, site }: Invocation): Promise<string | undefined> {
  const { keyText } = await import('../../os/image/base/header.ts')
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
function checkFit(invocation: Invocation, { name: source, header }: OpenBase, needs: Needs): void {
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
}
