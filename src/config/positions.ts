import { isUtf8 } from 'node:buffer'
import { LineCounter, isAlias, isMap, isScalar, isSeq, parseDocument, visit } from 'yaml'
import type { Alias, Document, Node, Pair, Scalar, YAMLMap } from 'yaml'
import type { Exposure } from '../system/files.ts'
import type { Hardware } from '../system/hardware.ts'
import { lostCharacter, type SavedText } from '../system/saved-text.ts'
import type { Position, Report } from './diagnostics.ts'
import { withoutSecretsInLine } from './secrets.ts'
import { likelyMistake, otherKind, retypeStray, strayIn } from './yaml-mistakes.ts'

/** A value of a configuration file that remembers where it was written. */
export type Located = LocatedMap | LocatedList | LocatedScalar

export interface LocatedMap {
  readonly kind: 'map'
  readonly at: Position
  readonly entries: ReadonlyMap<string, LocatedEntry>
}

export interface LocatedEntry {
  /** Position of the key. */
  readonly at: Position
  readonly value: Located
}

export interface LocatedList {
  readonly kind: 'list'
  readonly at: Position
  readonly items: readonly Located[]
}

export interface LocatedScalar {
  readonly kind: 'scalar'
  readonly at: Position
  readonly value: string | number | boolean | null
  /** As it was written: `1.10` is the number 1.1, and may be the name of a version. */
  readonly text: string
  /** What YAML made of characters that may have been meant as a part of the value. */
  readonly lostTo?: 'comment' | 'anchor' | 'tag' | undefined
  /** It was written as `""`, which counts as no value here. */
  readonly wasEmptyText?: true
}

/** One file: its path and its text. */
export interface ConfigSource extends SavedText {
  readonly path: string
  /** Undefined: only the owner can read the file. */
  readonly exposure?: Exposure | undefined
  /** The machine that reads it. Without one, no rule under `machines:` applies. */
  readonly hardware?: (stateDirectory: string) => Hardware
}

/** Largest file that is read. Cloud-config travels in user-data, which providers limit to 16 to 64 KiB. */
const fileCharactersMax = 1_048_576

/** Deepest nesting that is read. The deepest documented key has eight levels. */
export const depthMax = 48

/** Most values in one file. Expanded aliases count too, which stops an alias bomb. */
const valuesMax = 50_000

/** Most syntax errors that are reported for one file. */
const syntaxErrorsMax = 3

/** Ends the walk through a file after an exceeded bound, or an alias without an anchor. Caught in `locate`. */
class BoundReached extends Error {}

interface Walk {
  readonly position: (offset: number | undefined) => Position
  readonly targets: ReadonlyMap<Alias, Node>
  readonly text: string
  readonly remark: SavedText['remark']
  readonly report: Report
  values: number
}

/**
 * Reads one YAML file into values with positions. Reports syntax errors, duplicate keys, several documents and input
 * beyond the bounds. Returns undefined if nothing can be used, or if the file is empty.
 */
export function locate({ path: file, text, remark }: ConfigSource, report: Report): LocatedMap | undefined {
  const start: Position = { file, line: 1, column: 1 }
  if (remark !== undefined) {
    const { severity, line, message, suggestion } = remark
    report[severity]({ ...start, line }, '', message, suggestion)
    if (severity === 'error') return undefined
  }
  if (text.length > fileCharactersMax) {
    report.error(start, '', `the file is too large: more than ${fileCharactersMax} characters`)
    return undefined
  }
  const lines = new LineCounter()
  const position = (offset: number | undefined): Position => {
    const { line, col } = lines.linePos(offset ?? 0)
    return { file, line: Math.max(line, 1), column: Math.max(col, 1) }
  }
  let document: Document
  try {
    // The walk finds duplicate keys: the parser's own search takes quadratic time.
    document = parseDocument(text, { lineCounter: lines, prettyErrors: false, uniqueKeys: false })
  } catch (error) {
    // The parser is recursive, so very deep input ends in a RangeError.
    report.error(
      start,
      '',
      error instanceof RangeError ? tooDeep : `cannot be read as YAML: ${String(error)}`,
    )
    return undefined
  }
  const other = document.errors.length > 0 ? otherKind(text) : undefined
  if (other !== undefined) {
    report.error(start, '', other.message, other.suggestion)
    return undefined
  }
  // After a colon, the parser quotes the text that it stumbled over.
  const discreet = (message: string, { line }: Position): string =>
    hasSecret(text, line) ? message.replace(/: .*| ![^ ]+/s, '') : message
  // One mistake can cause many errors after it: report only the first ones.
  const deep = document.errors.find(({ message }) => message.includes('call stack'))
  for (const problem of deep === undefined ? document.errors.slice(0, syntaxErrorsMax) : [deep]) {
    const at = position(problem.pos[0])
    const mistake = deep === undefined ? likelyMistake(text, at.line, problem.message) : undefined
    if (mistake !== undefined) {
      const { line, column, message, suggestion, secret = '' } = mistake
      report.hide(secret)
      report.error({ file, line, column }, '', message, suggestion)
      // Parser errors on later lines are only consequences of this one.
      break
    }
    report.error(at, '', deep === undefined ? syntaxMessage(discreet(problem.message, at)) : tooDeep)
  }
  for (const problem of document.warnings.slice(0, syntaxErrorsMax)) {
    const at = position(problem.pos[0])
    report.warning(at, '', discreet(problem.message, at), inQuotes)
  }
  if (document.errors.length > 0 || document.contents === null) return undefined
  try {
    const walk: Walk = { position, targets: aliasTargets(document, text), text, remark, report, values: 0 }
    const root = locateNode(document.contents, walk, '', 0)
    if (root.kind === 'map') return root
    if (root.kind === 'scalar' && root.value === null) return undefined
    const noMap = 'the configuration must be a YAML map'
    const { message, suggestion } = otherKind(text) ?? {
      message: noMap,
      suggestion: 'Start with a key such as `muster:`.',
    }
    report.error(root.at, '', message, suggestion)
  } catch (error) {
    if (!(error instanceof BoundReached)) throw error
  }
  return undefined
}

/** What each alias stands for. The parser's own `resolve` walks the whole document for each. */
function aliasTargets(document: Document, text: string): ReadonlyMap<Alias, Node> {
  const [anchors, targets] = [new Map<string, Node>(), new Map<Alias, Node>()]
  if (!text.includes('&')) return targets
  visit(document, {
    Node: (_, node, path) => {
      if (!isAlias(node)) {
        if (node.anchor !== undefined) anchors.set(node.anchor, node)
      } else if (anchors.has(node.source)) targets.set(node, anchors.get(node.source)!)
      // The walk reports a value that is nested too deeply. Each level has a collection and a pair.
      return path.length > 2 * depthMax + 2 ? visit.SKIP : undefined
    },
  })
  return targets
}

/** In YAML, `!` starts a tag and `*` an alias. */
const inQuotes = 'If this is a string, quote it.'

const tooDeep = `the values are nested too deeply: more than ${depthMax} levels`

function hasSecret(text: string, line: number): boolean {
  const written = (text.split('\n')[line - 1] ?? '').slice(0, 1_024)
  return withoutSecretsInLine(written) !== written
}

function syntaxMessage(message: string): string {
  return message.includes('multiple documents')
    ? 'the file contains several YAML documents (`---`); put each in its own file'
    : `invalid YAML: ${message}`
}

function locateNode(node: Node | null, walk: Walk, path: string, depth: number): Located {
  const at = walk.position(node?.range?.[0])
  walk.values++
  if (depth > depthMax) return stop(walk, at, path, tooDeep)
  if (walk.values > valuesMax)
    return stop(walk, at, path, `there are too many values: more than ${valuesMax}`)
  if (isAlias(node)) {
    const target = walk.targets.get(node)
    if (target === undefined) {
      const name = hasSecret(walk.text, at.line) ? '…' : node.source
      return stop(walk, at, path, `the alias *${name} has no anchor`, inQuotes)
    }
    return locateNode(target, walk, path, depth + 1)
  }
  if (isMap(node)) return { kind: 'map', at, entries: locateEntries(node, walk, path, depth) }
  if (isSeq(node)) {
    const items = node.items.map((item, index) =>
      locateNode(item as Node | null, walk, join(path, String(index)), depth + 1),
    )
    return { kind: 'list', at, items }
  }
  if (!isScalar(node)) return { kind: 'scalar', at, value: null, text: '' }
  if (node.value instanceof Uint8Array && !isUtf8(node.value)) {
    const text = Buffer.from(node.value).toString('base64')
    // The encoding `gzip` takes base64.
    if (text.startsWith('H4sI')) return { kind: 'scalar', at, value: text, text }
    walk.report.refuse(
      at,
      path,
      'would lose bytes that are not text',
      'Replace `!!binary` with `encoding: b64`.',
    )
  }
  if (walk.remark !== undefined && String(node.value).includes(lostCharacter))
    walk.report.error(at, path, 'has a character that is not in UTF-8', walk.remark.suggestion)
  return { kind: 'scalar', at, ...writtenIn(node), lostTo: lostTo(node, walk.text) }
}

function lostTo({ type, anchor, tag, range }: Scalar, text: string): LocatedScalar['lostTo'] {
  if (type !== 'PLAIN') return undefined
  if (anchor !== undefined && !text.includes(`*${anchor}`)) return 'anchor'
  if (/^!./.test(tag ?? '')) return 'tag'
  // People put a space after the `#` of a comment.
  const end = range?.[1] ?? 0
  return /^[ \t]*#\S/.test(text.slice(end, end + 80)) ? 'comment' : undefined
}

function stop(walk: Walk, at: Position, path: string, message: string, suggestion?: string): never {
  walk.report.error(at, path, message, suggestion)
  throw new BoundReached(message)
}

function locateEntries(map: YAMLMap, walk: Walk, path: string, depth: number): Map<string, LocatedEntry> {
  const entries = new Map<string, LocatedEntry>()
  const inherited = new Map<string, LocatedEntry>()
  for (const pair of map.items as Pair<Node, Node | null>[]) {
    const at = walk.position(pair.key.range?.[0])
    const key = isScalar(pair.key) ? writtenIn(pair.key).text : undefined
    if (key === undefined || key === '__proto__') {
      walk.report.error(at, path, 'a key must be a plain string', inQuotes)
      continue
    }
    const odd = isScalar(pair.key) ? /^\s/.exec(String(pair.key.value))?.[0] : undefined
    if (odd !== undefined && strayIn(odd) !== undefined) {
      walk.report.error(at, join(path, key), `there is ${strayIn(odd)} before the key`, retypeStray)
      continue
    }
    if (key === '<<') {
      const merged = locateNode(pair.value, walk, path, depth + 1)
      for (const base of merged.kind === 'list' ? merged.items : [merged]) {
        if (base.kind !== 'map') walk.report.error(at, path, '`<<` takes a map, or a list of maps')
        else for (const [name, entry] of base.entries) if (!inherited.has(name)) inherited.set(name, entry)
      }
      continue
    }
    const first = entries.get(key)
    if (first !== undefined) {
      walk.report.error(at, join(path, key), `duplicate key; first defined on line ${first.at.line}`)
      continue
    }
    entries.set(key, { at, value: locateNode(pair.value, walk, join(path, key), depth + 1) })
  }
  for (const [name, entry] of inherited) if (!entries.has(name)) entries.set(name, entry)
  return entries
}

/** The value of a scalar, and its text as it was written. */
function writtenIn(node: Scalar): Pick<LocatedScalar, 'value' | 'text'> {
  const { value, source = '', type } = node
  if (typeof value === 'string') return type === 'PLAIN' ? withoutStrays(value) : { value, text: value }
  if (value === null || value === undefined) return { value: null, text: '' }
  // YAML 1.2 reads `0644` as 644 and `0o644` as 420, so file modes are kept as they are written.
  if (typeof value === 'number') return { value: /^0o?\d+$/.test(source) ? source : value, text: source }
  return { value: typeof value === 'boolean' ? value : String(value), text: source || String(value) }
}

/** Strips surrounding Unicode spaces and invisible characters, which YAML would keep as part of the string. */
function withoutStrays(value: string): Pick<LocatedScalar, 'value' | 'text'> {
  if (strayIn(value) === undefined) return { value, text: value }
  const text = value.replaceAll(/^[\s\p{Cf}]+|[\s\p{Cf}]+$/gu, '')
  const { contents } = parseDocument(text, { prettyErrors: false })
  return text !== value && isScalar(contents) ? writtenIn(contents) : { value: text, text }
}

/** Joins dotted keys. */
export function join(path: string, key: string): string {
  return path === '' ? key : `${path}.${key}`
}

/** Maps with free keys, whose values are text whatever they look like. */
export const variableMaps: readonly string[] = [
  'env',
  'environment',
  'grub_options',
  'labels',
  'match',
  'sysctl',
  'systemd_firstboot',
  'timesyncd',
]

/** The plain value, for a schema. A key without a value is kept, and its value is undefined. */
export function toPlain(located: Located, isText = false): unknown {
  if (located.kind === 'scalar')
    return located.value === null ? undefined : located[isText ? 'text' : 'value']
  if (located.kind === 'list') return located.items.map((item) => toPlain(item, isText))
  return Object.fromEntries(
    [...located.entries].map(([key, { value }]) => [
      key,
      toPlain(value, isText || variableMaps.includes(key)),
    ]),
  )
}

/**
 * Position of the value at a path, or of its nearest ancestor that exists. With `key`, it is the position of the last
 * key instead of its value.
 */
export function positionOf(
  root: Located,
  path: readonly PropertyKey[],
  part: 'key' | 'value' = 'value',
): Position {
  let current = root
  let at = root.at
  for (const [index, step] of path.entries()) {
    if (current.kind === 'scalar') return at
    const entry = current.kind === 'map' ? current.entries.get(String(step)) : itemOf(current, Number(step))
    if (entry === undefined) return at
    at = part === 'key' && index === path.length - 1 ? entry.at : entry.value.at
    // An empty value has no useful position: take that of its key.
    if (entry.value.kind === 'scalar' && entry.value.value === null) at = entry.at
    current = entry.value
  }
  return at
}

function itemOf(list: LocatedList, index: number): LocatedEntry | undefined {
  const value = list.items[index]
  return value === undefined ? undefined : { at: value.at, value }
}

/** The value at a path of keys and places in lists, if there is one. */
export function locatedAt(root: Located, path: readonly PropertyKey[]): Located | undefined {
  let current: Located | undefined = root
  for (const step of path) {
    if (current?.kind === 'map') current = current.entries.get(String(step))?.value
    else current = current?.kind === 'list' ? current.items[Number(step)] : undefined
  }
  return current
}
