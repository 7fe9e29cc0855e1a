import type { z } from 'zod'
import type { Report } from './diagnostics.ts'
import type { JsonSchema } from './json-schema.ts'
import { configSchema, schemaAt } from './json-schema.ts'
import type { LocatedMap } from './positions.ts'
import { locatedAt, positionOf, toPlain } from './positions.ts'
import { soundsSecret } from './secrets.ts'
import { blankAfterColon, closest } from './suggest.ts'
import { reportUnknownKeys } from './unknown-keys.ts'
import { retypeStray, strayIn } from './yaml-mistakes.ts'

type Issue = z.core.$ZodIssue

/**
 * Reports schema violations as readable diagnostics with their positions. `schema` supplies the known keys that are
 * suggested for unknown ones.
 */
export function reportIssues(
  issues: readonly Issue[],
  root: LocatedMap,
  plain: unknown,
  report: Report,
  schema: JsonSchema = configSchema(),
): void {
  for (const issue of issues) {
    const path = issue.path.join('.')
    if (issue.code === 'unrecognized_keys') {
      for (const key of issue.keys) {
        const [name = '', ...glued] = key.split(':')
        // `{token:SECRET}` is a key without a value: YAML needs a space after the colon.
        if (glued.length > 0) report.hide(glued.join(':'))
        if (soundsSecret(name)) report.hide(String(valueAt(plain, [...issue.path, key])))
      }
      const existing = Object.keys(valueAt(plain, issue.path) ?? {})
      reportUnknownKeys({ keys: issue.keys, parent: issue.path, existing }, root, report, schema)
      continue
    }
    const value = valueAt(plain, issue.path)
    const expected = schemaAt(issue.path, schema)
    const missing = value === undefined && issue.code === 'invalid_type'
    const message = missing ? 'is required' : (durationError(value, expected) ?? messageOf(issue, value))
    const suggestion = suggestUnit(value, expected) ?? suggestionFor(issue, value, expected)
    report.error(positionOf(root, issue.path), path, message, suggestion)
  }
}

/**
 * Converts numbers and booleans back to their source text where the schema expects a string: `hostname: 1234` is a
 * name. Undefined if nothing changes.
 */
export function withWrittenTexts(plain: unknown, issues: readonly Issue[], root: LocatedMap): unknown {
  const isOther = (value: unknown): boolean => ['number', 'boolean'].includes(typeof value)
  const places = issues.filter((issue) => {
    const value = valueAt(plain, issue.path)
    // A text, or a list of texts.
    if (issue.code === 'invalid_union') return [value].flat().some(isOther)
    return issue.code === 'invalid_type' && issue.expected === 'string' && isOther(value)
  })
  if (places.length === 0) return undefined
  const copy = structuredClone(plain)
  for (const { path } of places) {
    const written = locatedAt(root, path)
    const parent = valueAt(copy, path.slice(0, -1)) as Record<PropertyKey, unknown>
    if (written !== undefined) parent[path.at(-1)!] = toPlain(written, true)
  }
  return copy
}

function messageOf(issue: Issue, value: unknown): string {
  switch (issue.code) {
    case 'invalid_type':
      return `expected ${typeName(issue.expected)}, found ${describe(value)}`
    case 'too_small':
      return typeof value === 'number'
        ? `must be at least ${issue.minimum}, found ${value}`
        : typeof value === 'string'
          ? 'must not be empty'
          : `must have at least ${issue.minimum} item(s)`
    case 'too_big':
      return typeof value === 'number'
        ? `must be at most ${issue.maximum}, found ${value}`
        : `must have at most ${issue.maximum} item(s)`
    case 'invalid_value':
      return `expected ${listOf(issue.values.map(String).filter((value) => value !== ''))}${foundOther(value)}`
    case 'invalid_format':
    case 'invalid_union':
      return `${issue.message}${foundOther(value)}`
    case 'unrecognized_keys':
    case 'not_multiple_of':
    case 'invalid_key':
    case 'invalid_element':
    case 'custom':
      return issue.message
  }
}

function suggestionFor(issue: Issue, value: unknown, expected: JsonSchema | undefined): string | undefined {
  const isMap = typeof value === 'object' && value !== null && !Array.isArray(value)
  if (isMap && !wantsMap(expected) && Object.keys(value).length === 1)
    return 'If this is a string, quote it: YAML reads a colon followed by a space as a key.'
  if (issue.code === 'invalid_value' && typeof value === 'string') {
    const near = closest(value, issue.values.map(String))
    return near === undefined ? undefined : `Did you mean \`${near}\`?`
  }
  if (issue.code !== 'invalid_type' || typeof value !== 'string') {
    const isOne = issue.code === 'invalid_type' && issue.expected === 'array' && typeof value !== 'object'
    return isOne ? asList(expected) : undefined
  }
  if (issue.expected === 'boolean' && /^(yes|on|y|true|1)$/i.test(value)) return 'Use `true`.'
  if (issue.expected === 'boolean' && /^(no|off|n|false|0)$/i.test(value)) return 'Use `false`.'
  if ((issue.expected === 'number' || issue.expected === 'int') && /^-?\d+$/.test(value)) {
    const { minimum = -Infinity, maximum = Infinity } = expected ?? {}
    const isAllowed = Number(value) >= minimum && Number(value) <= maximum
    return isAllowed
      ? `Remove the quotes: \`${Number(value)}\`.`
      : `Use a number from ${minimum} to ${maximum}, without quotes.`
  }
  if (issue.expected === 'object' || issue.expected === 'record')
    return strayIn(value) === undefined
      ? blankAfterColon(value)
      : `It contains ${strayIn(value)}. ${retypeStray}`
  return issue.expected === 'array' ? asList(expected) : undefined
}

function asList(expected: JsonSchema | undefined): string {
  const [first] = Object.keys(expected?.items?.properties ?? {})
  return first === undefined
    ? 'Use a list: one line starting with `- ` per item.'
    : `Use a list: each item starts with a line such as \`- ${first}: …\`.`
}

function wantsMap(expected: JsonSchema | undefined): boolean {
  return expected?.properties !== undefined || typeof expected?.additionalProperties === 'object'
}

function isDuration(expected: JsonSchema | undefined): boolean {
  return typeof expected?.default === 'string' && /^\d+(ms|s|m|h)$/.test(expected.default)
}

function durationError(value: unknown, expected: JsonSchema | undefined): string | undefined {
  return isDuration(expected) && /^0+(ms|s|m|h)?$/.test(String(value)) ? 'must be greater than 0' : undefined
}

/** One day, the longest duration that a configuration accepts. */
const secondsMax = 86_400

/** Suggests a unit for a duration that has none. Seconds are the most likely. */
function suggestUnit(value: unknown, expected: JsonSchema | undefined): string | undefined {
  if (!isDuration(expected) || !/^\d{1,9}$/.test(String(value))) return undefined
  const count = Number(value)
  if (count === 0) return `The default is \`${String(expected?.default)}\`.`
  return `Add a unit: \`${count}${count > secondsMax ? 'ms' : 's'}\`.`
}

/** Names the type that was found, except for text: there, only the content is wrong. */
function foundOther(value: unknown): string {
  return typeof value === 'string' && value !== '' ? '' : `, found ${describe(value)}`
}

function typeName(expected: string): string {
  const names: Readonly<Record<string, string>> = {
    string: 'a string',
    number: 'a number',
    int: 'an integer',
    boolean: 'true or false',
    array: 'a list',
    object: 'a map',
    record: 'a map',
  }
  return names[expected] ?? expected
}

/** Never shows a text, which may be a secret. The excerpt shows the line, with secrets hidden. */
function describe(value: unknown): string {
  if (value === undefined || value === null) return 'nothing'
  if (typeof value === 'string') return value === '' ? 'an empty string' : 'a string'
  if (typeof value === 'number') return `the number ${value}`
  if (typeof value === 'boolean') return String(value)
  return Array.isArray(value) ? 'a list' : 'a map'
}

function listOf(values: readonly string[]): string {
  return values.length < 2 ? values.join('') : `${values.slice(0, -1).join(', ')} or ${values.at(-1)}`
}

function valueAt(plain: unknown, path: readonly PropertyKey[]): unknown {
  let current = plain
  for (const step of path) {
    if (typeof current !== 'object' || current === null) return undefined
    current = (current as Record<PropertyKey, unknown>)[step]
  }
  return current
}

/** A copy without the values that the schema refused, so that the meaning of the rest can be checked too. */
export function withoutRefused(plain: unknown, issues: readonly Issue[]): unknown {
  const copy: unknown = structuredClone(plain)
  for (const issue of issues) {
    const targets =
      issue.code === 'unrecognized_keys' ? issue.keys.map((key) => [...issue.path, key]) : [issue.path]
    for (const target of targets) {
      const parent = valueAt(copy, target.slice(0, -1))
      const last = target.at(-1)
      if (last === undefined || typeof parent !== 'object' || parent === null) continue
      // A list keeps its length until the end, so that the paths of other issues still hold.
      if (Array.isArray(parent)) parent[Number(last)] = undefined
      else Reflect.deleteProperty(parent, last)
    }
  }
  return dropHoles(copy)
}

function dropHoles(value: unknown): unknown {
  if (Array.isArray(value)) return value.filter((item) => item !== undefined).map(dropHoles)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, dropHoles(item)]))
}
