import type { ClusterSpec } from '../core/model/spec.ts'
import { closest } from '../config/suggest.ts'
import { fieldsOf, isObject } from '../core/model/json.ts'
import { usage } from '../errors/index.ts'
import { sha256 } from '../system/sha256.ts'
import { spanMs } from './input.ts'

/** One key that differs between two specs. */
export interface SpecChange {
  readonly key: string
  readonly from: unknown
  readonly to: unknown
}

/** Every key in which two plain trees differ, dotted and sorted. Lists are compared whole. */
export function specChanges(from: unknown, to: unknown, prefix = ''): SpecChange[] {
  if (isObject(from) && isObject(to)) {
    const keys = [...new Set([...Object.keys(from), ...Object.keys(to)])].toSorted()
    return keys.flatMap((key) => specChanges(from[key], to[key], prefix === '' ? key : `${prefix}.${key}`))
  }
  return JSON.stringify(from) === JSON.stringify(to) ? [] : [{ key: prefix, from, to }]
}

export function valueAt(spec: ClusterSpec, key: string): unknown {
  return key.split('.').reduce<unknown>((at, name) => fieldsOf(at)[name], spec)
}

/** Stands for one value of one setting, which may be a secret. */
export function settingDigest(key: string, value: unknown): string {
  return sha256(JSON.stringify([key, value ?? null]))
}

/** A spec with another one's values for these keys, as `specChanges` names them. */
export function withValuesOf(spec: ClusterSpec, other: ClusterSpec, keys: readonly string[]): ClusterSpec {
  const merged = (own: unknown, given: unknown, key: string): unknown => {
    if (!isObject(own) || !isObject(given)) return keys.includes(key) ? given : own
    const entries = Object.keys({ ...own, ...given }).map(
      (name) => [name, merged(own[name], given[name], key === '' ? name : `${key}.${name}`)] as const,
    )
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
  }
  return merged(spec, other, '') as ClusterSpec
}

/** `parse` of the package yaml. */
type ParseYaml = (text: string, options?: { readonly schema: 'failsafe' }) => unknown

/**
 * Applies `key=value` settings to a copy of the spec. Keys are dotted and spelled as in the spec (`timers.deadAfterMs`) or
 * as in a configuration file (`timers.dead_after`); values are YAML (`5`, `[traefik]`), times may have a unit (`1m`).
 * Throws ERR_USAGE for a key that the spec does not have, a value that is not YAML, and a single value instead of a list.
 * The caller must check everything else.
 */
export function withSettings(spec: ClusterSpec, settings: readonly string[], parse: ParseYaml): unknown {
  const changed = structuredClone(spec) as unknown
  for (const setting of settings) {
    const [, written = '', text = ''] = /^([\w.-]+)=(.*)$/s.exec(setting) ?? []
    if (written === '') throw usage(`'${setting}' is not a setting: write KEY=VALUE`)
    const key = inSpec(written, spec)
    const path = key.split('.')
    const last = path.pop() ?? ''
    let at = changed
    for (const step of path) at = isObject(at) && Object.hasOwn(at, step) ? at[step] : undefined
    // Flags of k3s can have any name. All other keys exist already.
    const isFree = path.at(-1) === 'serverArgs' || path.at(-1) === 'agentArgs'
    if (!isObject(at) || !(isFree || Object.hasOwn(at, last))) {
      const [like, keys] = [spelled(written), keysOf(spec)]
      const near = keys.find((each) => each.endsWith(`.${like}`)) ?? closest(like, keys)
      throw usage(`the spec has no key '${written}'${near === undefined ? '' : `: did you mean '${near}'?`}`)
    }
    at[last] =
      !isFree && last.endsWith('Ms')
        ? milliseconds(written, text)
        : valueOf(written, text, isFree ? [] : at[last], parse)
  }
  return changed
}

/** A time as on a command line; without a unit it is in milliseconds if the key says so. Throws ERR_USAGE. */
function milliseconds(key: string, text: string): number {
  const span = key.endsWith('Ms') && /^\d+$/.test(text) ? Number(text) : spanMs(text)
  if (span === undefined) throw usage(`'${key}' is a duration: write, for example, '${key}=30s'`)
  return span
}

/** Reads a value as the same type as the current one. Throws ERR_USAGE. */
function valueOf(key: string, text: string, current: unknown, parse: ParseYaml): unknown {
  let value: unknown
  try {
    value = parse(text)
  } catch {
    throw usage(`the value of '${key}' is not valid YAML`)
  }
  // In lists, `2` and `true` are text, as on a command line.
  if (Array.isArray(current) && Array.isArray(value)) return parse(text, { schema: 'failsafe' })
  if (Array.isArray(current)) {
    // A list replaces the previous one: a single value would remove, for example, the other names of a certificate.
    throw usage(`'${key}' is a list: write '${key}=[${[...current, text].join(', ')}]'`)
  }
  // `1.30` is a version, not a number.
  return typeof current === 'string' && typeof value !== 'string' ? text : value
}

/** The key of the spec that is meant; the same text if there is none. */
function inSpec(key: string, spec: ClusterSpec): string {
  const like = spelled(key)
  return keysOf(spec).find((each) => each === like || each === `${like}Ms`) ?? key
}

/** A key of a configuration file in the spelling of the spec: `dead_after` is `deadAfter`. */
function spelled(key: string): string {
  return key.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase())
}

function keysOf(spec: ClusterSpec): string[] {
  return Object.entries(spec).flatMap(([name, value]) =>
    isObject(value) ? Object.keys(value).map((inner) => `${name}.${inner}`) : [name],
  )
}
