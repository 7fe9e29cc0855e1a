import { loadToken, specOf, tokenRule } from '../../agent/token-config.ts'
import { fileSettingsOf, readConfig, withSpec } from '../../config/index.ts'
import type { Admission } from '../../core/model/access.ts'
import { type ClusterSpec, defaultSpec } from '../../core/model/spec.ts'
import { checkSpecChange } from '../../core/planner/spec-change.ts'
import { MusterError } from '../../errors/index.ts'
import { settingDigest, type SpecChange, specChanges, withValuesOf } from '../spec-changes.ts'
import type { SettingsOptions } from '../types.ts'

// A site's file has cluster settings too, which only a signed request changes. This keeps the two in step.

/** What the cluster has now. */
interface Cluster {
  /** The file that its nodes have. */
  readonly text: string
  readonly spec: ClusterSpec
  readonly admission: Admission
}

interface Reading {
  readonly spec: ClusterSpec
  /** What the token and the defaults give without the file's keys. */
  readonly implied: ClusterSpec
  readonly keys: ReadonlySet<string>
  /** Undefined if the file has no such key. */
  readonly admission: Admission | undefined
}

/** Undefined for an invalid file. A `token_file` is on the nodes, so its settings cannot be read here. */
function read(text: string): Reading | undefined {
  const { config, origins } = readConfig([{ path: 'site.yaml', text }], 'agent')
  if (config === undefined) return undefined
  const token = config.token === undefined ? undefined : loadToken(config, '')
  return {
    spec: token ? specOf(config, token) : config.spec,
    implied: token ? specOf({ ...config, spec: defaultSpec }, token) : defaultSpec,
    keys: new Set([...origins.keys()].map((key) => key.replace(/\.\d+$/, ''))),
    admission: origins.has('muster.admission') ? config.admission : undefined,
  }
}

/** The cluster settings in a file; undefined if it is invalid. */
export function specInFile(text: string): ClusterSpec | undefined {
  return read(text)?.spec
}

/**
 * The changes that give the cluster the settings of a new file. Throws ERR_SITE_SETTINGS if one would overwrite a value that
 * its owner may not know, or if the file asks for another admission policy.
 */
export function settingsToApply(
  text: string,
  cluster: Cluster,
  { force = false, knownSettings = [] }: SettingsOptions,
): readonly SpecChange[] {
  const after = read(text)
  if (after === undefined) return []
  const before = read(cluster.text) ?? after
  if (![undefined, before.admission, cluster.admission].includes(after.admission))
    throw refused(
      `it sets muster.admission to ${after.admission}, which needs a request of its own. Run \`muster admission ${after.admission}\` first`,
    )
  const keysOf = (one: ClusterSpec, other: ClusterSpec): readonly string[] =>
    specChanges(one, other).map(({ key }) => key)
  const [edited, setSince] = [keysOf(before.spec, after.spec), keysOf(before.spec, cluster.spec)]
  const isKnown = ({ key, from }: SpecChange): boolean => knownSettings.includes(settingDigest(key, from))
  // What the file does not mention may come from a node's own file, or from `spec set` outside a site folder.
  const isStated = ({ key }: SpecChange): boolean =>
    keysOf(after.implied, after.spec).includes(key) ||
    (!key.includes('Args.') &&
      Object.keys(fileSettingsOf(after.spec, [key])).some((one) => after.keys.has(one)))
  const changes = specChanges(cluster.spec, after.spec)
    .filter((change) => edited.includes(change.key) || isStated(change) || isKnown(change))
    // Bootstrap has fixed the others, and an edit of one is refused with the file.
    .filter(({ key }) => checkSpecChange(cluster.spec, withValuesOf(cluster.spec, after.spec, [key])).allowed)
  const unknown = force ? [] : changes.filter((change) => setSince.includes(change.key) && !isKnown(change))
  if (unknown.length === 0) return changes
  const lines = Object.entries(
    fileSettingsOf(
      cluster.spec,
      unknown.map(({ key }) => key),
    ),
  ).map(([key, value]) =>
    key.endsWith('_args') ? `other ${key}` : `${key}: ${JSON.stringify(value).replaceAll('"', '')}`,
  )
  throw refused(
    `the cluster has ${lines.join(', ')}, as \`muster spec show\` prints. Put that into the file to keep it, or pass --force to overwrite it`,
  )
}

/** A file with the values that a spec has for these keys; undefined if its token or other keys contradict them. */
export function fileWithSettings(
  text: string,
  spec: ClusterSpec,
  keys: readonly string[],
): string | undefined {
  const changed = withSpec(text, spec, keys)
  if (changed === undefined || !readConfig([{ path: '', text: changed }], 'agent', [tokenRule]).config)
    return undefined
  return specChanges(specInFile(changed), spec).some(({ key }) => keys.includes(key)) ? undefined : changed
}

/** The nodes' file with what `muster spec set` has changed since it was applied. */
export function withSettingsOf(spec: ClusterSpec, text: string): string {
  const keys = specChanges(specInFile(text) ?? spec, spec).map(({ key }) => key)
  return keys.reduce((file, key) => fileWithSettings(file, spec, [key]) ?? file, text)
}

function refused(detail: string): MusterError {
  return new MusterError('ERR_SITE_SETTINGS', { detail })
}
