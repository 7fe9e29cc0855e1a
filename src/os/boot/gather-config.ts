import { chmodSync, rmSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { configPaths, imageFiles, kernelParameters, systemPaths } from '../model/layout.ts'
import type { AgentConfig, ConfigSource, Diagnostic, Rule } from '../../config/index.ts'
import { asWarnings, defaults, readConfig, readSeed, unwrapVolume, withSiteFile } from '../../config/index.ts'
import type { TriedConfig } from '../site-config/site-config.ts'
import { errorLocations, siteConfigOfMachine } from '../site-config/site-config.ts'
import { errorText, messageOf } from '../../errors/index.ts'
import { asApplied, onMachine } from '../../system/hardware.ts'
import { savedText } from '../../system/saved-text.ts'
import { siteFilesRule } from './checks/site-files-rule.ts'
import type { Machine, MachineMode } from './machine.ts'
import { readBoot } from './machine.ts'
import {
  bytesIfThere,
  exists,
  jsonAt,
  makeDirectory,
  namesIn,
  readIfThere,
  savedIfThere,
  under,
  writeWhole,
} from './rooted-files.ts'

/** Directory with the configuration of this boot, for the agent and all others. */
const gatheredDirectory = '/etc/muster'

/** What `muster config validate` refuses in a file is only reported at boot: the rest of the configuration applies. */
const bootRules: readonly Rule[] = [asWarnings(siteFilesRule)]

/** Prefix of the image's own files among the gathered ones. The installer leaves them out. */
export const imageConfigPrefix = '10_image_'

/** A source with its file name in `/etc/muster`. The alphabetical order of these names is the order of the sources. */
export interface GatheredSource extends ConfigSource {
  readonly name: string
}

/** The configuration of this boot. */
export interface Gathered {
  /** The sources in effect. */
  readonly sources: readonly GatheredSource[]
  /** Undefined if no valid configuration was found. `diagnostics` then has the errors. */
  readonly config: AgentConfig | undefined
  /** Errors and warnings, including those of sources that were left out. */
  readonly diagnostics: readonly Diagnostic[]
  /** What people should know, in sentences. */
  readonly notes: readonly string[]
  /** Sources that do not count because of an error, one sentence each. */
  readonly leftOut: readonly string[]
}

/** Sources of one place, and what was found there instead. */
type Found = Pick<Gathered, 'sources' | 'notes' | 'leftOut'>

const nothingFound: Found = { sources: [], notes: [], leftOut: [] }

/**
 * Reads all sources of a machine's configuration (docs/reference/machine.md); later ones take precedence. If there are errors, a
 * machine that runs from its disk uses the configuration of its last good boot. Without one, the sources with errors
 * are left out.
 */
export async function gatherConfig(machine: Machine, mode: MachineMode): Promise<Gathered> {
  const trial = mode === 'installed' ? await gatherTrial(machine) : undefined
  if (trial?.config !== undefined) return trial
  const found = hasDisk(mode) ? installedSources(machine.root) : await liveSources(machine)
  const { sources } = found
  const notes = [...(trial?.notes ?? []), ...found.notes]
  const first = readConfig(sources, 'machine', bootRules)
  if (first.config !== undefined) {
    const failure = mode === 'installed' ? keepGood(machine.root, sources) : undefined
    const all = failure === undefined ? notes : [...notes, failure]
    return { ...found, config: first.config, diagnostics: first.diagnostics, notes: all }
  }
  const kept = hasDisk(mode) ? jsonAt<readonly GatheredSource[]>(machine.root, goodPath) : undefined
  const reading = kept === undefined ? undefined : readConfig(onMachine(kept, machine.root), 'machine')
  if (kept !== undefined && reading?.config !== undefined) {
    const note = 'the configuration has errors: using the one from the last good boot'
    return {
      sources: onMachine(kept, machine.root),
      config: reading.config,
      diagnostics: first.diagnostics,
      notes: [...notes, note],
      leftOut: [],
    }
  }
  return withoutBroken(found, first.diagnostics)
}

/**
 * The configuration of this boot if one from a rollout is on trial. If the result has no `config`, the node's current
 * one applies. A configuration is saved as the last good one only after its trial.
 */
export async function gatherTrial({ root }: Machine): Promise<Gathered> {
  const nothing = { ...nothingFound, config: undefined, diagnostics: [] }
  const site = siteConfigOfMachine(root)
  try {
    const { tried, note } = await site.begin(readBoot(root)?.boot.imageId ?? '')
    const notes = note === '' ? [] : [note]
    if (tried === undefined) return { ...nothing, notes }
    const found = installedSources(root, tried)
    const { config, diagnostics } = readConfig(found.sources, 'machine', bootRules)
    if (config !== undefined) return { ...found, notes: [...notes, ...found.notes], config, diagnostics }
    const reason = errorLocations(diagnostics)
    await site.refuse(reason)
    return { ...nothing, notes: [`reverted to the previous configuration: ${reason}`] }
  } catch (error) {
    return { ...nothing, notes: [`cannot try the configuration from the rollout: ${errorText(error)}`] }
  }
}

/** Whether this machine's own configuration is on its disk. */
function hasDisk(mode: MachineMode): boolean {
  return mode === 'installed' || mode === 'recovery'
}

/** Leaves out sources with errors, and repeats that until the rest is valid. */
function withoutBroken({ sources, notes, leftOut }: Found, diagnostics: readonly Diagnostic[]): Gathered {
  let left = sources
  let errors = diagnostics
  const dropped = [...leftOut]
  while (left.length > 0) {
    const broken = new Set(errors.filter(({ severity }) => severity === 'error').map(({ file }) => file))
    const rest = left.filter(({ path }) => !broken.has(path))
    if (rest.length === left.length) break
    dropped.push(
      ...left.filter(({ path }) => broken.has(path)).map(({ path }) => `${path} has errors and was skipped`),
    )
    left = rest
    const next = readConfig(left, 'machine')
    if (next.config !== undefined) {
      // The password may be in a file that was skipped.
      const { wifi, ...wired } = next.config.machine
      const skipped = sources.filter((source) => !rest.includes(source))
      const isDoubtful = wifi?.password === undefined && skipped.some(({ text }) => /\bwifi\b/.test(text))
      const config = isDoubtful ? { ...next.config, machine: wired } : next.config
      return { sources: left, config, diagnostics, notes, leftOut: dropped }
    }
    errors = next.diagnostics
  }
  return { sources: [], config: undefined, diagnostics, notes, leftOut: dropped }
}

/** The files that were built into the image. */
export function imageSources(root: string): readonly GatheredSource[] {
  return directorySources(root, '/usr/lib/muster/config.d', imageConfigPrefix)
}

/** @param tried takes the place of the file with its path, which includes the root */
export function installedSources(root: string, tried?: TriedConfig): Found {
  const path = `${systemPaths.config}/${configPaths.cloudConfig}`
  const present = directorySources(root, path, '40_')
  const name = `40_${basename(tried?.path ?? path)}`
  const files =
    tried === undefined
      ? present
      : withSiteFile(present, {
          ...tried,
          path: tried.path.slice(root.length),
          name: /\.ya?ml$/.test(name) ? name : '40_site.yaml',
        })
  const single = files.length > 0 ? undefined : savedIfThere(root, path)
  const own = single === undefined ? files : [{ name: '40_site.yaml', path, ...single }]
  const line = commandLineSource(root)
  // The installer copied it to the disk. Where the image has such a line itself, it is there twice, or an old one.
  const rest = own.filter(({ name }) => line.sources.length === 0 || !name.endsWith(commandLineName))
  return { ...line, sources: onMachine([...imageSources(root), ...rest, ...line.sources], root) }
}

async function liveSources(machine: Machine): Promise<Found> {
  const { root } = machine
  const mediumPath = `${systemPaths.medium}/${imageFiles.directory}/${imageFiles.config}`
  const saved = savedIfThere(root, mediumPath)
  // Padded with line feeds to its fixed size.
  const medium = { ...saved, text: saved?.text.trimEnd() ?? '' }
  const hasContent = medium.text !== '' || medium.remark !== undefined
  const seed = await seedSources(machine)
  const line = commandLineSource(root)
  return {
    sources: onMachine(
      [
        ...imageSources(root),
        ...(hasContent
          ? [{ ...medium, name: '20_medium.yaml', path: mediumPath, text: `${medium.text}\n` }]
          : []),
        ...seed.sources,
        ...line.sources,
      ],
      root,
    ),
    notes: [...seed.notes, ...line.notes],
    leftOut: [...seed.leftOut, ...line.leftOut],
  }
}

function directorySources(root: string, directory: string, prefix: string): readonly GatheredSource[] {
  try {
    return namesIn(root, directory)
      .filter((name) => /\.ya?ml$/.test(name))
      .map((name) => {
        const path = `${directory}/${name}`
        return { name: `${prefix}${name}`, path, text: '', ...savedIfThere(root, path) }
      })
  } catch (error) {
    // The disk is damaged. This invalid source brings back the configuration of the last good boot.
    const text = `unreadable: ${JSON.stringify(errorText(error))}\n`
    return [{ name: `${prefix}unreadable.yaml`, path: directory, text }]
  }
}

const commandLineName = '60_command-line.yaml'
/** On x86 and arm64. */
const commandLineBytesMax = 2_047
/** Where `base64` breaks its lines. */
const wrappedColumns = 76

/** `muster.config=` of the kernel's command line; the last one counts. */
function commandLineSource(root: string): Found {
  const line = (readIfThere(root, '/proc/cmdline') ?? '').trimEnd()
  const words = line.split(/\s+/)
  const key = `${kernelParameters.config}=`
  const value = words.findLast((word) => word.startsWith(key))?.slice(key.length)
  if (value === undefined) return nothingFound
  const skipped = (fault: string): Found => ({
    ...nothingFound,
    leftOut: [`${kernelParameters.config} on the kernel command line ${fault} and was skipped`],
  })
  if (value === '') return skipped('has no value')
  if (!/^[A-Za-z0-9+/_-]+={0,2}$/.test(value)) return skipped('is not valid base64')
  // The beginning of a file can be valid, and allow a wipe without naming the disk.
  if (line.length === commandLineBytesMax && line.endsWith(value))
    return skipped(`is cut off at the kernel's limit of ${commandLineBytesMax} bytes`)
  if (
    value.length === wrappedColumns &&
    /^[A-Za-z0-9+/]{76}$|^[A-Za-z0-9+/]+=+$/.test(words[words.lastIndexOf(key + value) + 1] ?? '')
  )
    return skipped('is wrapped (use `base64 -w0`)')
  const saved = savedText(Buffer.from(value, 'base64'))
  const path = `/proc/cmdline (${kernelParameters.config})`
  const exposure = {
    readers: 'every user of this machine',
    remedy: 'Put it on the install media or in /config/cloud-config.',
  }
  return { ...nothingFound, sources: [{ name: commandLineName, path, ...saved, exposure }] }
}

const seedDevice = '/dev/disk/by-label'
const seedMount = '/run/muster/cidata'
/** Longest wait for udev to name all volumes, in seconds: a slow machine may have none to wait for. */
const settleSeconds = 20

/** What a NoCloud volume or a config drive says, as clouds and hypervisors attach them. */
export async function seedSources(machine: Machine): Promise<Found> {
  const { root, run } = machine
  // Without udev, there is nothing to wait for.
  await run(['udevadm', 'settle', `--timeout=${settleSeconds}`]).catch(() => undefined)
  const label = ['cidata', 'CIDATA', 'config-2', 'CONFIG-2'].find((name) =>
    exists(root, `${seedDevice}/${name}`),
  )
  if (label === undefined) return nothingFound
  const device = under(root, `${seedDevice}/${label}`)
  makeDirectory(root, seedMount, { mode: 0o700 })
  const target = under(root, seedMount)
  try {
    const mounted = await run(['mount', '-o', 'ro', device, target])
    if (mounted.exitCode !== 0) {
      const why = `the volume ${label} cannot be mounted: ${mounted.stderr.trim()}`
      return { ...nothingFound, leftOut: [why] }
    }
    try {
      const read = await unwrapVolume(label, (path) => bytesIfThere(root, `${seedMount}/${path}`))
      return readSeed(label, read, pciCards(root))
    } finally {
      await run(['umount', target])
    }
  } catch (error) {
    const detail = messageOf(error)
    return { ...nothingFound, leftOut: [`the volume ${label} cannot be read: ${detail}`] }
  }
}

/** By their class, since a template's first boot has no drivers for them. */
function pciCards(root: string): readonly string[] {
  const devices = '/sys/bus/pci/devices'
  return namesIn(root, devices).filter((name) =>
    readIfThere(root, `${devices}/${name}/class`)?.startsWith('0x0200'),
  )
}

/**
 * Writes the sources in effect to where the agent and the installer read them, removes those of an earlier run, and
 * notes what was left out.
 */
export function placeGathered(
  root: string,
  { sources, leftOut }: Pick<Gathered, 'sources' | 'leftOut'>,
): void {
  rmSync(under(root, systemPaths.configLeftOut), { force: true })
  if (leftOut.length > 0)
    writeWhole(root, systemPaths.configLeftOut, `${leftOut.join('\n')}\n`, { mode: 0o644 })
  for (const name of namesIn(root, gatheredDirectory)) {
    if (/\.ya?ml$/.test(name) && !sources.some((source) => source.name === name)) {
      rmSync(under(root, `${gatheredDirectory}/${name}`))
    }
  }
  const hardware = sources[0]?.hardware?.(defaults.stateDirectory)
  if (hardware !== undefined)
    writeWhole(root, systemPaths.hardware, JSON.stringify(hardware), { mode: 0o600 })
  // These files contain the token.
  makeDirectory(root, gatheredDirectory, { mode: 0o700 })
  keepPrivate(root, `${systemPaths.config}/${configPaths.cloudConfig}`)
  for (const { name, text } of sources) {
    writeWhole(root, `${gatheredDirectory}/${name}`, text, { mode: 0o600 })
  }
}

/** Takes away the files on the disk from all but root: an editor may have given them the usual mode. */
function keepPrivate(root: string, directory: string): void {
  const place = under(root, directory)
  try {
    const isDirectory = statSync(place).isDirectory()
    chmodSync(place, isDirectory ? 0o700 : 0o600)
    for (const name of isDirectory ? namesIn(root, directory) : [])
      if (/\.ya?ml$/.test(name)) chmodSync(join(place, name), 0o600)
  } catch {
    // There is none in a live system, and the recovery may have mounted a damaged disk read-only.
  }
}

/** The configuration that was gathered at this boot. */
export function placedSources(root: string): readonly GatheredSource[] {
  return asApplied(directorySources(root, gatheredDirectory, ''), root)
}

const goodPath = `${systemPaths.config}/${configPaths.goodConfig}`

/** Keeps a configuration without errors for a later boot. Returns why that failed, if it did: a disk may be full. */
export function keepGood(root: string, sources: readonly GatheredSource[]): string | undefined {
  const text = `${JSON.stringify(sources)}\n`
  try {
    if (sources.length > 0 && readIfThere(root, goodPath) !== text)
      writeWhole(root, goodPath, text, { mode: 0o600, durable: true })
    return undefined
  } catch (error) {
    return `cannot save it as the last good configuration: ${errorText(error)}`
  }
}
