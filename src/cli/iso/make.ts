import { join } from 'node:path'
import { appendToIso } from '../../apps/iso-pack.ts'
import { isTokenOf } from '../../client/folder/config.ts'
import { parseFolderConfig } from '../../client/folder/tokens.ts'
import { usage } from '../../errors/index.ts'
import type { DiskFormat } from '../../os/image/card/write-template.ts'
import { signingKey } from '../../os/image/signing.ts'
import { architectureNamed } from '../../system/architectures.ts'
import { mediaFlags } from '../apps/flags.ts'
import { imageDirectory } from '../arch-flag.ts'
import { mediaConfig } from '../checked-config.ts'
import type { Invocation } from '../command.ts'
import { build, needsOf, withK3s } from '../commands/image-build.ts'
import { imageKeyPath } from '../image-key.ts'
import { k3sVersion } from '../k3s-release.ts'
import { defaultBase, withLastingBuild } from './default-base.ts'
import { prepareDisk, renewDisks } from './disk.ts'
import { fromBase } from './from-base.ts'
import { architecturesOf, type Made, saveRecipe, type Step, stepOf, versionOf } from './recipe.ts'

/**
 * Makes an ISO for each architecture, and returns their paths.
 * @param above versions that theirs must exceed
 */
export async function makeIsos(given: Invocation, above: readonly string[] = []): Promise<readonly string[]> {
  const typed = withLastingBuild(given)
  const { site, flags } = typed
  const path = flags.text('config')
  if (path === undefined) throw usage('run this in a site folder (`muster init NAME`), or pass --config FILE')
  if (site === undefined && flags.isSet('forget')) throw usage('--forget needs a site folder')
  const config = await mediaConfig(typed, path, flags.text('out') ?? site?.path('output'))
  const architectures = architecturesOf(typed).slice(0, flags.isSet('out') ? 1 : undefined)
  // What is to be forgotten is checked before anything is.
  const steps = architectures.map((each) => site && stepOf(typed, site, each))
  let invocation =
    site === undefined && !flags.isSet('out') ? { ...typed, flags: flags.with('out', 'out') } : typed
  for (const [at, architecture] of architectures.entries()) {
    const { version } = await makeIso(invocation, architecture, steps[at], config, above)
    if (version) invocation = { ...invocation, flags: invocation.flags.with('image-version', version) }
  }
  const directoryOf = (name: string): string =>
    flags.text('out') ?? imageDirectory(architectureNamed(name), site)
  return architectures.map((each) => join(directoryOf(each), 'muster.iso'))
}

async function makeIso(
  typed: Invocation,
  architecture: string,
  step: Step | undefined,
  config: string,
  above: readonly string[],
): Promise<Omit<Made, 'apps'>> {
  const { site, terminal } = typed
  const token = parseFolderConfig('', config)?.token
  const isOwn = site !== undefined && (token === undefined || isTokenOf(site, token))
  const invocation = { ...typed, flags: step?.flags ?? typed.flags }
  const { flags } = invocation
  const needs = await needsOf(config)
  const source =
    flags.text('base') ?? (terminal.environment['MUSTER_BASE'] || (await defaultBase(invocation, needs)))
  if (source === 'none' && flags.isSet('base-key')) throw usage('--base-key needs --base')
  const disk = flags.text('disk') as DiskFormat | undefined
  if (disk !== undefined) await prepareDisk(invocation, disk, needs)
  await using stack = new AsyncDisposableStack()
  const { apps, addApps } = await appsOf(typed, invocation, isOwn ? (step?.apps ?? {}) : {}, config, stack)
  let made: Omit<Made, 'apps'> = {}
  const versionFor = async (natural: string, variant: readonly string[] = []): Promise<string> => {
    if (site === undefined) return typed.flags.text('image-version') ?? natural
    const imageKey = signingKey(await imageKeyPath(invocation, true), false).publicPem
    made = versionOf(typed, site, architecture, {
      natural,
      imageKey,
      above,
      variant: [...variant, ...needs.arguments],
    })
    return made.version!
  }
  if (source === 'none') {
    const version = await versionFor((await import('../../os/image/build.ts')).defaultImageVersion)
    const complete = needs.wifi && !flags.isSet('from') ? flags.with('wifi', 'true') : flags
    const built = { ...invocation, flags: complete.with('image-version', version) }
    await build(withK3s(built, needs.k3s ? k3sVersion : 'none'), config, addApps)
  } else {
    const lowest = step?.lowestBase
    const baseVersion = await fromBase(invocation, { source, config, needs, addApps, versionFor, lowest })
    made = { ...made, baseVersion }
  }
  await renewDisks(
    invocation,
    flags.text('out') ?? imageDirectory(architectureNamed(architecture), site),
    disk,
  )
  if (isOwn && !typed.flags.isSet('out')) await saveRecipe(typed, site, architecture, { ...made, apps })
  return made
}

/** Opens the releases of `--app` and those of the last ISO, and returns what adds them to an ISO. */
async function appsOf(
  typed: Invocation,
  invocation: Invocation,
  earlier: Made['apps'],
  config: string,
  stack: AsyncDisposableStack,
): Promise<Pick<Made, 'apps'> & { readonly addApps: (iso: string) => Promise<void> }> {
  const { flags, signal, terminal } = invocation
  if (!flags.isSet('app') && Object.keys(earlier).length === 0) {
    const stray = Object.keys(mediaFlags).find((name) => typed.flags.isSet(name))
    if (stray !== undefined) throw usage(`--${stray} needs --app`)
    return { apps: {}, addApps: async () => undefined }
  }
  if (flags.isSet('board')) {
    if (flags.isSet('app'))
      throw usage('a card image carries no applications: use `muster app apply` or a stick')
    terminal.stderr.write('warning: with --board, neither the card nor the arm64 ISO has the applications\n')
    return { apps: earlier, addApps: async () => undefined }
  }
  const { appsForIso } = await import('../apps/media.ts')
  const { content, sources } = await appsForIso(invocation, config, earlier, stack)
  if (content === undefined) return { apps: sources, addApps: async () => undefined }
  terminal.stderr.write(`applications: ${Object.values(sources).join(', ')}\n`)
  return { apps: sources, addApps: (path) => appendToIso(path, content, signal) }
}
