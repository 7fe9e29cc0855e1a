import { onMachine } from '../../system/hardware.ts'
import { readFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { ConfigSource, Diagnostic } from '../../config/index.ts'
import {
  actionFor,
  machineKeysChanged,
  readConfig,
  siteFileOf,
  siteText,
  withSiteFile,
} from '../../config/index.ts'
import type { Hash } from '../../core/model/ids.ts'
import type { Release } from '../../core/model/rollout.ts'
import type { Installed } from '../../core/ports.ts'
import { keysOf } from '../../core/token/key-schedule.ts'
import type { NetworkToken } from '../../core/token/token.ts'
import { MusterError } from '../../errors/index.ts'
import { isCode, isMissing, namesIn, readIfPossible } from '../../system/files.ts'
import { createTextFile } from '../disk/text-file.ts'
import type { ConfigCandidate, ConfigRecords } from '../model/config-trial.ts'
import {
  beginConfigStart,
  encodeConfigRecords,
  parseConfigRecords,
  withCandidate,
  withConfigFault,
  withConfigProven,
  withConfigRefused,
  withConfigTrial,
  withConfigUnjudged,
  withConfigUp,
  withoutConfigTrial,
} from '../model/config-trial.ts'
import { configPaths, systemPaths } from '../model/layout.ts'
import type { HealthBaseline } from '../model/records.ts'
import type { TextFile } from '../ports.ts'
import { savedText } from '../../system/saved-text.ts'
import { tokenPrimitives } from '../../adapters/crypto.ts'
import { sha256 } from '../../system/sha256.ts'
import { canonical, networkOf, type TokenChange, tokenIn, withValue } from './later-token.ts'
import { argumentsFault, wantedArguments } from '../model/grub-options.ts'

/** Where a node keeps its configuration, and the records about one from a rollout. */
export interface SiteConfigPlaces {
  /** The files of the machine's own configuration, those that count later behind the others. */
  readonly sources: () => Promise<readonly ConfigSource[]>
  /** Path of the site's file where none of them is it. */
  readonly path: string
  readonly open: (path: string) => TextFile
  readonly records: TextFile
  /** Id of the configuration that is on trial since the last start. Ends with a reboot. */
  readonly mark: TextFile
  /** Whether the files are for a machine that applies all of a configuration, or for an agent alone. */
  readonly reader: 'machine' | 'agent'
  /** The kernel command line of this boot. Left out on a system without muster's image. */
  readonly commandLine?: () => string
}

/** What a start is to use in place of the site's file. */
export interface TriedConfig {
  readonly path: string
  readonly text: string
}

/** How the health check of a start ended. */
export interface TrialEnd {
  readonly end: 'good' | 'bad' | 'open'
  /** What was awaited. */
  readonly awaited: string
}

/**
 * The site's configuration on this node, which a rollout replaces. The next start uses a new one on trial, and it
 * replaces the file once it has passed the health check (`src/os/model/config-trial.ts`).
 */
export class SiteConfig {
  readonly #places: SiteConfigPlaces

  constructor(places: SiteConfigPlaces) {
    this.#places = places
  }

  /** The site's file as it counts without a trial; undefined: none of the files is it. */
  async own(): Promise<ConfigSource | undefined> {
    const sources = await this.#places.sources()
    return siteFileOf(sources) ?? sources.find(({ path }) => path === this.#places.path)
  }

  /** The configuration that waits for its trial, or is on trial. */
  async staged(): Promise<TriedConfig | undefined> {
    const { candidate } = await this.records()
    return candidate
      ? { path: (await this.own())?.path ?? this.#places.path, text: candidate.text }
      : undefined
  }

  /** All files as they are on the disk. */
  sources(): Promise<readonly ConfigSource[]> {
    return this.#places.sources()
  }

  /** The token in the file that a rollout has last replaced, if it is of this network. */
  async previousToken(networkId: Hash): Promise<NetworkToken | undefined> {
    const own = await this.own()
    const text = own && (await this.#places.open(`${own.path}.former`).load())
    const token = text === undefined ? undefined : tokenIn(text)
    return token && keysOf(token, tokenPrimitives).networkId === networkId ? token : undefined
  }

  /** The token in the site's file that this start uses, if a rollout brought that file. */
  async rolledOutToken(): Promise<NetworkToken | undefined> {
    const tried = await this.tried()
    if (tried !== undefined) return tokenIn(tried.text)
    const own = await this.own()
    const { present } = await this.records()
    return own !== undefined && digestOf(own.text) === present ? tokenIn(own.text) : undefined
  }

  /** Replaces the token in the configuration and in its `token_file`, if it is still the old one. Returns whether it was. */
  async replaceToken({ from, to }: TokenChange, root: string): Promise<boolean> {
    const { open, reader } = this.#places
    const sources = await this.#places.sources()
    const { token, tokenFile } = readConfig(sources, reader).config ?? {}
    const file = token === undefined && tokenFile !== undefined ? open(join(root, tokenFile)) : undefined
    const written = token ?? (await file?.load()) ?? ''
    if (canonical(written) !== from) return false
    for (const { path, text } of sources) {
      const changed = withValue(text, written, to)
      if (changed !== text) await open(path).save(changed)
    }
    await file?.save(`${to}\n`)
    return true
  }

  async records(): Promise<ConfigRecords> {
    return parseConfigRecords(await this.#places.records.load())
  }

  /** Whether this start or the next uses a configuration on trial, which may still be rolled back automatically. */
  async isOnTrial(): Promise<boolean> {
    const { candidate } = await this.records()
    return candidate !== null && candidate.trial !== null
  }

  /** How far this machine is with a configuration. */
  async look({ id, version }: Pick<Release, 'id' | 'version'>): Promise<Installed> {
    const { candidate, present, refused } = await this.records()
    if (refused?.id === id && refused.version === version) return { state: 'refused', detail: refused.reason }
    if (candidate?.id === id) {
      const isTried = candidate.trial !== null && (await this.#places.mark.load())?.trim() === id
      return { state: isTried ? 'trial' : 'ready', detail: '' }
    }
    if (present === id) return { state: 'done', detail: '' }
    const own = await this.own()
    return { state: own !== undefined && digestOf(own.text) === id ? 'done' : 'getting', detail: '' }
  }

  /** The configurations that this node can serve to peers: the candidate, if there is one, and the current one. */
  async texts(): Promise<readonly string[]> {
    const { candidate } = await this.records()
    const own = await this.own()
    return [
      ...(candidate === null ? [] : [candidate.text]),
      ...(own === undefined ? [] : [siteText(own.text)]),
    ]
  }

  /**
   * Checks a configuration together with the per-node files, and keeps it for a later start. One that
   * changes nothing here takes the place of the file immediately. Throws ERR_CONFIG_RELEASE, ERR_RELEASE_NOT_READY.
   */
  async prepare({ id, version }: Pick<Release, 'id' | 'version'>, bytes: Uint8Array): Promise<void> {
    const text = Buffer.from(bytes).toString('utf8')
    if (digestOf(text) !== id) throw refused('it does not match the hash in the rollout')
    const { candidate } = await this.records()
    if (candidate !== null && candidate.trial !== null) {
      if (candidate.id === id) return
      const detail = 'another configuration is on trial until its health check finishes'
      throw new MusterError('ERR_RELEASE_NOT_READY', { detail })
    }
    await this.#retireImported()
    const isSame = await this.#check(text)
    if (isSame) await this.#replaceOwn(text)
    await this.#change((records) => {
      const ready = withCandidate(records, { id, version, text })
      return isSame ? withConfigProven(ready, id) : ready
    })
  }

  /** The next start tries the configuration that is staged, if it runs this image. */
  async tryNext(imageId: string, baseline: HealthBaseline | null): Promise<void> {
    await this.#change((records) => withConfigTrial(records, { imageId, baseline }))
  }

  /** Cancels the trial until `tryNext` is called again. */
  async withdraw(): Promise<void> {
    await this.#change(withoutConfigTrial)
  }

  /**
   * Call this at the beginning of a start, before any file of the configuration is read. Returns what to use in place of
   * the site's file. The start is counted before that; if it cannot be, the previous configuration counts.
   */
  async begin(imageId: string): Promise<{ readonly tried?: TriedConfig; readonly note: string }> {
    const records = await this.records()
    const { candidate } = records
    if (candidate?.trial === null || candidate === null) return { note: '' }
    const own = await this.own()
    const path = own?.path ?? this.#places.path
    // The program that applies it was ended, and runs again.
    if (candidate.trial.starts > 0 && (await this.#places.mark.load())?.trim() === candidate.id)
      return { tried: { path, text: candidate.text }, note: '' }
    const start = beginConfigStart(records, imageId, own && siteText(own.text))
    await this.#places.records.save(encodeConfigRecords(start.records))
    if (start.tried === undefined) return { note: start.note }
    await this.#places.mark.save(`${candidate.id}\n`)
    return { tried: { path, text: candidate.text }, note: start.note }
  }

  /** The configuration that this start tries; undefined: none. */
  async tried(): Promise<ConfigCandidate | undefined> {
    const { candidate } = await this.records()
    const isTried = candidate?.trial && (await this.#places.mark.load())?.trim() === candidate.id
    return isTried === true ? candidate : undefined
  }

  /** The current start has come as far as its health check. */
  async cameUp(): Promise<void> {
    await this.#change(withConfigUp)
  }

  /** Ends the trial of this start, or leaves it to the next one. */
  async conclude({ end, awaited }: TrialEnd): Promise<void> {
    const candidate = await this.tried()
    if (candidate === undefined) return
    if (end === 'bad') return this.#change((records) => withConfigFault(records, awaited))
    if (end === 'open') return this.#change(withConfigUnjudged)
    await this.#replaceOwn(candidate.text)
    await this.#change((records) => withConfigProven(records, candidate.id))
  }

  /** Rejects the configuration on trial. The previous one applies immediately. */
  async refuse(reason: string): Promise<void> {
    await this.#change((records) => withConfigRefused(records, reason))
  }

  async #change(change: (records: ConfigRecords) => ConfigRecords): Promise<void> {
    const before = await this.records()
    const after = change(before)
    if (after !== before) await this.#places.records.save(encodeConfigRecords(after))
  }

  async #replaceOwn(text: string): Promise<void> {
    const own = await this.own()
    const path = own?.path ?? this.#places.path
    // It may have been changed by hand on this machine.
    if (own !== undefined && siteText(own.text) !== text)
      await this.#places.open(`${path}.former`).save(own.text)
    await this.#places.open(path).save(text)
    await this.#retireImported()
  }

  /** Empties the node's files that a rule repeats. Otherwise they would override a later change of that rule. */
  async #retireImported(): Promise<void> {
    const { open, reader } = this.#places
    const sources = await this.#places.sources()
    if (sources.length < 2) return
    const imported = readConfig(sources, reader).rules?.imported ?? []
    for (const { path, text } of sources.filter((source) => imported.includes(source.path))) {
      await open(`${path}.imported`).save(text)
      await open(path).save(
        '#cloud-config\n# A rule under `machines:` in the site file has replaced this file.\n',
      )
    }
  }

  /** Refuses a configuration that would take this node out of its cluster. Returns true if it changes nothing here. */
  async #check(text: string): Promise<boolean> {
    const { reader, path, commandLine } = this.#places
    const sources = await this.#places.sources()
    const own = await this.own()
    const [lost] = machineKeysChanged(own?.text ?? '', text)
    if (own !== undefined && lost !== undefined)
      throw refused(
        `it changes ${lost}, which is a per-node setting: put that key into a rule under \`machines:\``,
      )
    const next = readConfig(withSiteFile(sources, { path: own?.path ?? path, text }), reader)
    if (next.config === undefined) throw refused(errorLocations(next.diagnostics))
    const [conflict] = next.rules?.conflicts ?? []
    if (conflict !== undefined) throw refused(conflict)
    const before = readConfig(sources, reader).config
    // An argument that a rollback has taken away must not block other changes.
    const earlier = wantedArguments(before?.machine.install)
    const added = wantedArguments(next.config.machine.install).filter((word) => !earlier.includes(word))
    const fault = commandLine && argumentsFault(added, commandLine())
    if (fault !== undefined) throw refused(`${fault}: run \`muster site upgrade\` first`)
    if (before === undefined) return false
    const { token, tokenFile, stateDirectory } = next.config
    if (stateDirectory !== before.stateDirectory)
      throw refused('changing muster.state_directory would lose the identity of this node')
    if (token === undefined && tokenFile === undefined) throw refused('it has no token')
    if (tokenFile !== undefined && tokenFile !== before.tokenFile)
      throw refused('it changes muster.token_file to a file that this node does not use')
    const [present, later] = [before.token, token].map((each) => each && networkOf(each))
    if (present !== undefined && later !== undefined && present !== later)
      throw refused('its token belongs to another network')
    return actionFor(before, next.config, reader) === 'nothing'
  }
}

/** The locations of a configuration's errors. Every node gets this text, so it must not quote the content. */
export function errorLocations(diagnostics: readonly Diagnostic[]): string {
  const places = diagnostics
    .filter(({ severity }) => severity === 'error')
    .map(({ path, line, file }) => `${path === '' ? 'the file' : path} at line ${line} of ${basename(file)}`)
  return `it has errors when merged with the files of this node: ${[...new Set(places)].slice(0, 3).join(', ')}`
}

/** The id of a configuration: the digest of its text in the form in which it travels. */
export function digestOf(text: string): Hash {
  return sha256(siteText(text))
}

export function refused(detail: string): MusterError {
  return new MusterError('ERR_CONFIG_RELEASE', { detail })
}

/** The site configuration of a node that runs the muster image. */
export function siteConfigOfMachine(root: string): SiteConfig {
  const directory = join(root, systemPaths.config, configPaths.cloudConfig)
  return new SiteConfig({
    sources: async () => {
      const files = (await namesIn(directory))
        .filter((name) => isYaml(name))
        .map((name) => join(directory, name))
      return onMachine(await readAll(files.length === 0 ? [directory] : files), root)
    },
    path: join(directory, '20_medium.yaml'),
    open: (path) => createTextFile(path, 0o600),
    records: createTextFile(join(root, systemPaths.config, configPaths.siteConfig), 0o600),
    mark: createTextFile(join(root, systemPaths.configTrial)),
    reader: 'machine',
    commandLine: () => readIfPossible(join(root, '/proc/cmdline')) ?? '',
  })
}

/** Where an agent without a muster image finds its configuration. */
export interface AgentConfigPlaces extends Pick<SiteConfigPlaces, 'sources' | 'path'> {
  /** Path of the records about configurations from rollouts. */
  readonly records: string
}

/** The site configuration of an agent without the muster image. A trial lasts as long as the agent process. */
export function siteConfigOfAgent({ sources, path, records }: AgentConfigPlaces): SiteConfig {
  let mark: string | undefined
  return new SiteConfig({
    sources,
    path,
    open: (each) => createTextFile(each, 0o600),
    records: createTextFile(records, 0o600),
    mark: { load: async () => mark, save: async (text) => void (mark = text) },
    reader: 'agent',
  })
}

function isYaml(name: string): boolean {
  return /\.ya?ml$/.test(name)
}

/** The files that there are, as text. */
async function readAll(paths: readonly string[]): Promise<readonly ConfigSource[]> {
  const found = await Promise.all(
    paths.map(async (path) => {
      try {
        return [{ path, ...savedText(await readFile(path)) }]
      } catch (error) {
        if (isMissing(error) || isCode(error, 'EISDIR')) return []
        throw error
      }
    }),
  )
  return found.flat()
}
