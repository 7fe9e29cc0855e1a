import { existsSync } from 'node:fs'
import { dirname, isAbsolute, resolve } from 'node:path'
import type { Recipe, SavedFlags } from '../../client/folder/settings.ts'
import { layout, type SiteFolder } from '../../client/folder/site-folder.ts'
import { canonicalJson } from '../../core/model/json.ts'
import { orElse } from '../../core/model/or-else.ts'
import { compareVersions } from '../../core/model/version.ts'
import { usage } from '../../errors/index.ts'
import { openMedia } from '../../os/image/media.ts'
import { openSecrets } from '../../os/image/open-secrets.ts'
import { imageFiles } from '../../os/model/layout.ts'
import { parseManifest } from '../../os/model/manifest.ts'
import { isInRegistry } from '../../os/model/source-name.ts'
import { sha256 } from '../../system/sha256.ts'
import type { FlagValues, Invocation } from '../command.ts'

// A site folder remembers the flags of `muster iso`, so that the next ISO is the last one plus what was typed.

/** What the OS is made of. */
const systemFlags = [
  ...['base', 'k3s', 'from', 'board', 'airgap', 'debian', 'firmware', 'wifi', 'packages', 'tree', 'kernel'],
  ...['kernel-arguments', 'epoch', 'compression'],
]
/** They count for the version only if they are set, so that the folders of earlier releases keep theirs. */
const laterFlags = ['with']
const appFlags = ['values', 'release-key', 'delegate', 'follow', 'window', 'poll-interval']
const remembered = [...systemFlags, ...laterFlags, 'disk', 'mirror', ...appFlags]

/** A second architecture has its own. */
const ofArchitecture = ['base', 'k3s', 'from', 'board', 'airgap']

const withPaths = ['base', 'k3s', 'from', 'airgap', 'tree', 'values', 'release-key', 'app']

/** The recipe of one architecture, after the typed flags. */
export interface Step {
  /** With the remembered flags. */
  readonly flags: FlagValues
  /** The applications that the last ISO had, by name. */
  readonly apps: Readonly<Record<string, string>>
  /** The version of the last ISO's base, unless a base was typed. */
  readonly lowestBase: string | undefined
}

/** The architectures to build: the one that was typed, or all that the site has. */
export function architecturesOf({ flags, site }: Invocation): readonly string[] {
  if (isOneArchitecture(flags)) return [flags.text('arch') ?? 'arm64']
  const { architectures = [] } = site?.settings().image ?? {}
  if (architectures.length > 1 && ofArchitecture.some((name) => isLocalFile(flags, name)))
    throw usage('this site has two architectures, and a file is for one of them: pass --arch')
  return architectures.length > 0 ? architectures : ['amd64']
}

function isOneArchitecture(flags: FlagValues): boolean {
  return flags.isSet('arch') || flags.isSet('board')
}

function isLocalFile(flags: FlagValues, name: string): boolean {
  return flags.texts(name).some((value) => existsSync(splitPath(value)[1]))
}

/** Throws ERR_USAGE. */
export function stepOf(invocation: Invocation, site: SiteFolder, architecture: string): Step {
  const { flags: typed } = invocation
  const saved = savedOf(site, architecture)
  const { apps = {} } = site.settings().image ?? {}
  const forgotten = typed.texts('forget')
  const unknown = forgotten.find((name) => !remembered.includes(name) && !Object.hasOwn(apps, name))
  if (unknown !== undefined) {
    const known = [...Object.keys(saved), ...Object.keys(apps)].join(', ') || 'nothing'
    throw usage(`--forget ${unknown}: ${layout.settings} remembers ${known}`)
  }
  let flags = typed.with('arch', architecture)
  // `withK3s` reads the settings itself, because a base ignores them.
  for (const [name, value] of Object.entries(saved))
    if (
      !isTyped(invocation, name) &&
      !forgotten.includes(name) &&
      !(name === 'k3s' && isFirst(site, architecture))
    )
      flags = flags.with(
        name,
        [value].flat().map((each) => loaded(site, name, String(each))),
      )
  const kept = Object.entries(apps).filter(([name]) => !forgotten.includes(name))
  return {
    flags,
    apps: Object.fromEntries(kept.map(([name, source]) => [name, loaded(site, 'app', String(source))])),
    lowestBase: typed.isSet('base') ? undefined : site.settings().image?.[baseVersionKey(site, architecture)],
  }
}

function isFirst(site: SiteFolder, architecture: string): boolean {
  return (site.settings().image?.architectures?.[0] ?? architecture) === architecture
}

function baseVersionKey(site: SiteFolder, architecture: string): 'baseVersion' | 'secondBaseVersion' {
  return isFirst(site, architecture) ? 'baseVersion' : 'secondBaseVersion'
}

function savedOf(site: SiteFolder, architecture: string): SavedFlags {
  const { base, k3s, image } = site.settings()
  const all = { ...(base && { base }), ...(k3s && { k3s }), ...image?.flags }
  const saved = isFirst(site, architecture) ? all : { ...without(all, ['k3s', 'board']), ...image?.second }
  const unknown = Object.keys(saved).find((name) => !remembered.includes(name))
  if (unknown !== undefined) throw usage(`${layout.settings} names the unknown flag "${unknown}"`)
  return saved
}

function isTyped({ command, flags }: Invocation, name: string): boolean {
  return flags.isSet(name) && flags.text(name) !== command.flags?.[name]?.default
}

function without(flags: SavedFlags, names: readonly string[]): SavedFlags {
  return Object.fromEntries(Object.entries(flags).filter(([name]) => !names.includes(name)))
}

/** `dir:PATH` and `PART=PATH` have a prefix. */
function splitPath(value: string): readonly [prefix: string, path: string] {
  const [prefix = ''] = /^(?:(?:dir|tar|oci-archive|docker-archive):|[\w-]+=)/.exec(value) ?? []
  return [prefix, value.slice(prefix.length)]
}

function loaded(site: SiteFolder, name: string, value: string): string {
  const [prefix, path] = splitPath(value)
  const whole = resolve(site.directory, path)
  const isPath =
    value !== 'none' &&
    (existsSync(whole) || /^[^:]*\/|\.(app|base)$/.test(path)) &&
    !/^(https?|oci):/i.test(path)
  return withPaths.includes(name) && isPath ? prefix + whole : value
}

function stored(site: SiteFolder, name: string, value: string): string {
  const [prefix, path] = splitPath(value)
  if (withPaths.includes(name) && value !== 'none' && (existsSync(path) || isAbsolute(path)))
    return prefix + site.shared(path)
  // The settings are committed, so they get no secret.
  if (name === 'kernel-arguments')
    return value
      .replaceAll(/(?<=:\/\/)[^\s/]*@/g, '')
      .replaceAll(/\S+/g, (word) => (openSecrets([word], []).length > 0 ? '' : word))
  return value.replaceAll(/(?<=\bhttps?:\/\/)[^\s/]*@|(?<=\bhttps?:\/\/[^\s?]*)\?\S*/gi, '')
}

/** What an ISO was made of, besides its flags. */
export interface Made extends Pick<Recipe, 'version' | 'baseVersion' | 'digest'> {
  readonly apps: Readonly<Record<string, string>>
}

/** The settings after the typed flags. */
function changed(
  typed: Invocation,
  site: SiteFolder,
  architecture: string,
): { readonly first: SavedFlags; readonly second: SavedFlags } {
  const { command, flags } = typed
  const { base, k3s, image } = site.settings()
  const forgotten = flags.texts('forget')
  const first = { ...without({ ...(base && { base }), ...(k3s && { k3s }), ...image?.flags }, forgotten) }
  const second = { ...without(image?.second ?? {}, forgotten) }
  for (const name of remembered.filter((each) => isTyped(typed, each))) {
    const { type, multiple } = command.flags?.[name] ?? {}
    const values = flags.texts(name).map((value) => stored(site, name, value))
    const isOwn = ofArchitecture.includes(name) && !isFirst(site, architecture) && isOneArchitecture(flags)
    Object.assign(isOwn ? second : first, {
      [name]: type === 'boolean' || (multiple ? values : values[0]),
    })
  }
  return { first, second }
}

/** Remembers the flags of an ISO that has been made, and says which have changed. */
export function saveRecipe(
  typed: Invocation,
  site: SiteFolder,
  architecture: string,
  made: Made,
): Promise<void> {
  return site.locked(async () => {
    const { first, second } = changed(typed, site, architecture)
    const { base, k3s, ...flags } = first
    const apps = Object.entries(made.apps).map(([name, source]) => [name, stored(site, 'app', source)])
    const before = savedOf(site, architecture)
    const { baseVersion, secondBaseVersion } = site.settings().image ?? {}
    await site.changeSettings({
      base: base as string | undefined,
      k3s: k3s as string | undefined,
      image: {
        architectures: [...new Set([...(site.settings().image?.architectures ?? []), architecture])],
        ...made,
        baseVersion,
        secondBaseVersion,
        [baseVersionKey(site, architecture)]: made.baseVersion,
        flags: apps.length > 0 ? flags : without(flags, appFlags),
        second: Object.keys(second).length > 0 ? second : undefined,
        apps: apps.length > 0 ? (Object.fromEntries(apps) as SavedFlags) : undefined,
      },
    })
    const after = savedOf(site, architecture)
    if (
      isTyped(typed, 'kernel-arguments') &&
      after['kernel-arguments'] !== typed.flags.text('kernel-arguments')
    )
      typed.terminal.stderr.write(
        `warning: ${layout.settings} does not get the secret in --kernel-arguments, so repeat the flag for each ISO\n`,
      )
    for (const [name, value] of Object.entries(before))
      if (String(value) !== String(after[name]))
        typed.terminal.stderr.write(
          `${name} was ${String(value)}, and is ${String(after[name] ?? 'forgotten')} now.\n`,
        )
  })
}

/**
 * Gives the next ISO the release that the site has now, if the last one had that application. A tag stays: it moves by itself.
 * @param source undefined if the application is gone
 */
export function followRelease(site: SiteFolder, name: string, source: string | undefined): Promise<void> {
  return site.locked(async () => {
    const { image } = site.settings()
    const before = image?.apps?.[name]
    if (
      before === undefined ||
      (source !== undefined && image?.flags?.['follow'] && isInRegistry(String(before)))
    )
      return
    const apps =
      source === undefined
        ? without(image!.apps!, [name])
        : { ...image!.apps, [name]: stored(site, 'app', source) }
    const isLast = Object.keys(apps).length === 0
    await site.changeSettings({
      image: isLast
        ? { ...image, apps: undefined, flags: without(image!.flags ?? {}, appFlags) }
        : { ...image, apps },
    })
  })
}

export interface VersionRule {
  /** The version of the base, or that of muster. */
  readonly natural: string
  readonly imageKey: string
  /** The extensions that tell a base from the plain one of its version, and the configuration's kernel arguments. */
  readonly variant?: readonly string[]
  /** The versions that the site has. */
  readonly above: readonly string[]
}

/** The same OS keeps its version. Any other gets a higher one, since rollouts only go up. */
export function versionOf(
  typed: Invocation,
  site: SiteFolder,
  architecture: string,
  { natural, imageKey, above, variant = [] }: VersionRule,
): Required<Pick<Recipe, 'version' | 'digest'>> {
  const { first } = changed(typed, site, architecture)
  const parts = systemFlags.filter((name) => name !== 'base').map((name) => first[name] ?? null)
  const later = laterFlags.flatMap((name) => first[name] ?? [])
  const digest = sha256(
    Buffer.from(canonicalJson([natural, imageKey, [...parts, ...later, ...variant]])),
  ).slice(0, 16)
  const given = typed.flags.text('image-version')
  if (given !== undefined) return { version: given, digest }
  const { version: last, digest: before = digest } = site.settings().image ?? {}
  const isSame = before === digest && !typed.flags.isSet('fresh')
  const taken = [...above, ...(last === undefined || isSame ? [] : [last])].map(nextAfter)
  return { version: [natural, last ?? natural, ...taken].toSorted(compareVersions).at(-1)!, digest }
}

/** It sorts below the next release. */
function nextAfter(version: string): string {
  const [, stem = version, count = '0'] = /^(.*)-(\d{1,9})$/.exec(version) ?? []
  return `${stem}-${Number(count) + 1}`
}

/** What the ISOs of a folder of 0.4.0 tell of their recipe. */
export function recipeOfIsos(site: SiteFolder): Recipe | undefined {
  const [iso] = site.isos()
  const parsed = iso && orElse(() => parseManifest(openMedia(iso).read(imageFiles.manifest)), undefined)
  if (!parsed || !parsed.ok) return undefined
  const architectures = site.isos().map((each) => (dirname(each) === site.path('output') ? 'amd64' : 'arm64'))
  return { architectures, version: parsed.manifest.version }
}
