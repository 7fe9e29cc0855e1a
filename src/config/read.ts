import type { Hardware } from '../system/hardware.ts'
import type { AgentConfig } from './agent-config.ts'
import { assemble } from './assemble.ts'
import { withoutBundleSettings } from './bundles.ts'
import { checkRules } from './check-rules.ts'
import { fromCloudInit } from './cloud-init.ts'
import { defaults } from './defaults.ts'
import { createReport } from './diagnostics.ts'
import type { ConfigAge, Diagnostic, Position, Report, RuleViolation } from './diagnostics.ts'
import { checkEmptyValues } from './empty-values.ts'
import { warnOfExposure } from './exposure.ts'
import { reportIssues, withoutRefused, withWrittenTexts } from './issues.ts'
import { writtenFlags } from './k3s-args.ts'
import type { WrittenFlag } from './k3s-args.ts'
import {
  isMatch,
  type MachineRule,
  outcomeOf,
  type RuleOutcome,
  rulesOf,
  settingsDigest,
  withRules,
} from './machine-rules.ts'
import type { Reader } from './machine.ts'
import { mergeLocated, originsOf, withoutEmptyTexts } from './merge.ts'
import { warnOfTypographicQuotes } from './typographic-quotes.ts'
import { checkPorts } from './ports.ts'
import { locate, locatedAt, toPlain } from './positions.ts'
import type { ConfigSource, Located, LocatedMap } from './positions.ts'
import { rootSchema } from './schema/root.ts'
import type { RootBlock } from './schema/root.ts'
import { isSecretFlag, isSecretName } from './secrets.ts'
import { createStatements } from './statements.ts'
import type { Statements } from './statements.ts'
import { withUsualSpellings } from './spellings.ts'

/** Zod would generate code for each schema, which pays only for many documents. */
const parsedOnce = { jitless: true }

/** The result of reading a configuration. */
export interface ConfigReading {
  /** Undefined if there is an error. */
  readonly config?: AgentConfig
  /** All errors and warnings, sorted by file and line. */
  readonly diagnostics: readonly Diagnostic[]
  /** The dotted key of every value in the files, and the position that it comes from. */
  readonly origins: ReadonlyMap<string, Position>
  /** Left out if there are no rules under `machines:`. */
  readonly rules?: RuleOutcome
  /** The configuration with each rule in turn. */
  readonly withEachRule?: () => readonly AgentConfig[]
  /** The same files on another machine. @param ownDigests of its own files: a rule that repeats one changes nothing */
  readonly on?: (hardware: Hardware, ownDigests?: readonly string[]) => ConfigReading
}

/** An extra check by whatever applies a configuration, such as the installer. It only sees the well-formed part. */
export type Rule = (config: AgentConfig, flags?: readonly WrittenFlag[]) => readonly RuleViolation[]

/** The same rule with warnings in place of errors, for a machine that has the configuration already and must boot. */
export function asWarnings(rule: Rule): Rule {
  return (config, flags) => {
    try {
      return rule(config, flags).map((fault) => ({ ...fault, severity: 'warning' }))
    } catch (error) {
      return [{ path: '', severity: 'warning', message: `its files could not be checked: ${String(error)}` }]
    }
  }
}

/** Keys that set a token. All files together may set only one token. */
export const tokenKeys: readonly string[] = ['muster.token', 'muster.token_file', 'p2p.network_token']

/**
 * Reads the files of a configuration. Later ones take precedence, key by key (see `mergeLocated`); those of a directory
 * are given in alphabetical order. Never throws: every problem is a diagnostic with its place. `reader` is what applies
 * the configuration; keys that it ignores are warnings. `rules` are more checks.
 */
export function readConfig(
  sources: readonly ConfigSource[],
  reader: Reader = 'agent',
  rules: readonly Rule[] = [],
  age: ConfigAge = 'in-use',
): ConfigReading {
  const report = createReport(new Map(sources.map(({ path, text }) => [path, text])), age)
  const files = sources
    .map((source) => locate(source, report))
    .filter((root) => root !== undefined)
    .map((root) => withUsualSpellings(withoutEmptyTexts(root), report))
  for (const file of files) hideSecrets(file, report)
  for (const file of files) warnOfTypographicQuotes(file, report)
  refuseTwoTokens(files, report)
  warnOfExposure(sources, files, report)

  const all = files.flatMap(rulesOf)
  checkRules(all, report)
  /** @param isAgain the list of rules has been checked, which takes long if it is long */
  const interpret = (matched: readonly MachineRule[], to: Report, isAgain = true): Interpretation => {
    const cleaned = withRules(files, matched).map((file) => {
      if (!files.includes(file)) return withUsualSpellings(withoutEmptyTexts(file), to)
      return isAgain
        ? { ...file, entries: new Map([...file.entries].filter(([key]) => key !== 'machines')) }
        : file
    })
    return interpretFiles(cleaned, { sources, reader, rules, report: to })
  }
  const readOn = (
    hardware: Hardware | undefined,
    to: Report,
    ownDigests: readonly string[] = [],
  ): ConfigReading => {
    const matched = all.filter(({ match }) => hardware !== undefined && isMatch(match, hardware))
    const applied = matched.filter(({ settings }) => !ownDigests.includes(settingsDigest(settings)))
    const { config, root } = interpret(applied, to, to !== report)
    // Any rule may meet its machine later, when there is no person to correct it.
    if (age === 'new' && hardware === undefined && all.length > 0) {
      const general = to.finish()
      for (const rule of all) interpret([rule], withoutRepeats(to, general))
    }
    const diagnostics = to.finish()
    const failed = diagnostics.some(({ severity }) => severity === 'error')
    return {
      ...(config === undefined || failed ? {} : { config }),
      diagnostics,
      origins: originsOf(root),
      ...(all.length > 0 && {
        rules: outcomeOf(files, all, matched),
        withEachRule: () => all.flatMap((rule) => interpret([rule], createReport(new Map())).config ?? []),
        on: (other, digests) => readOn(other, createReport(new Map()), digests),
      }),
    }
  }
  return readOn(all.length === 0 ? undefined : hardwareOf(sources, files, reader), report)
}

/** What the machines of a site may have: the configuration without any rule, and with each. Empty if it is invalid. */
export function everyConfig(source: ConfigSource): readonly AgentConfig[] {
  const { config, withEachRule } = readConfig([source], 'machine')
  return config === undefined ? [] : [config, ...(withEachRule?.() ?? [])]
}

/** A rule moves the place of a key that it adds to, so what is wrong without any rule would seem to be its fault too. */
function withoutRepeats(report: Report, known: readonly Diagnostic[]): Report {
  const once =
    (add: Report['error']): Report['error'] =>
    (at, path, message, suggestion) => {
      if (!known.some((each) => each.path === path && each.message === message))
        add(at, path, message, suggestion)
    }
  const { error, warning, refuse } = report
  return { ...report, error: once(error), warning: once(warning), refuse: once(refuse) }
}

function hardwareOf(
  sources: readonly ConfigSource[],
  files: readonly LocatedMap[],
  reader: Reader,
): Hardware | undefined {
  const written = files.flatMap((file) => locatedAt(file, ['muster', 'state_directory']) ?? []).at(-1)
  const directory = reader === 'agent' && written?.kind === 'scalar' ? written.text : defaults.stateDirectory
  return sources.find(({ hardware }) => hardware !== undefined)?.hardware?.(directory)
}

interface Interpretation {
  readonly config: AgentConfig | undefined
  readonly root: LocatedMap
}

interface Reading {
  readonly sources: readonly ConfigSource[]
  readonly reader: Reader
  readonly rules: readonly Rule[]
  readonly report: Report
}

function interpretFiles(
  files: readonly LocatedMap[],
  { sources, reader, rules, report }: Reading,
): Interpretation {
  const empty: LocatedMap = {
    kind: 'map',
    at: { file: sources[0]?.path ?? '', line: 1, column: 1 },
    entries: new Map(),
  }
  const merged = files.reduce((before, file) => mergeLocated(before, file), empty)
  const root = withoutBundleSettings(fromCloudInit(checkEmptyValues(merged, files, report), report), report)
  const statements = createStatements(root, report)
  const config = check(root, statements, (block) => {
    const assembled = assemble(block, statements, reader)
    checkPorts(assembled, statements)
    // What seems to be missing may be in a part with an error.
    const isSound = report.finish().every(({ severity }) => severity !== 'error')
    const flags = rules.length === 0 ? [] : writtenFlags(block)
    const faults = rules
      .flatMap((rule) => rule(assembled, flags))
      .filter(({ path }) => isSound || path !== '')
    for (const { path, message, suggestion, line, severity = 'error' } of faults) {
      const keys = typeof path === 'string' ? path.split('.') : path
      const at = line === undefined ? undefined : positionInBlock(sources, locatedAt(root, keys), line)
      const text = line === undefined || at !== undefined ? message : `line ${line}: ${message}`
      report[severity](at ?? statements.keyAt(keys), keys.join('.'), text, suggestion)
    }
    return assembled
  })
  return { config, root }
}

/** Position of a line of a literal block (`|`). Undefined for other values, whose lines are not those of the file. */
function positionInBlock(
  sources: readonly ConfigSource[],
  value: Located | undefined,
  line: number,
): Position | undefined {
  if (value === undefined) return undefined
  const { at } = value
  const lines = sources.find(({ path }) => path === at.file)?.text.split('\n') ?? []
  if (lines[at.line - 1]?.[at.column - 1] !== '|') return undefined
  const column = Math.max((lines[at.line + line - 1] ?? '').search(/\S/), 0) + 1
  return { file: at.file, line: at.line + line, column }
}

function check(
  root: LocatedMap,
  { report }: Statements,
  interpret: (block: RootBlock) => AgentConfig,
): AgentConfig | undefined {
  let plain = toPlain(root)
  let first = rootSchema.safeParse(plain, parsedOnce)
  const written = first.success ? undefined : withWrittenTexts(plain, first.error.issues, root)
  if (written !== undefined) {
    plain = written
    first = rootSchema.safeParse(plain, parsedOnce)
  }
  if (first.success) return interpret(first.data)
  reportIssues(first.error.issues, root, plain, report)
  // Check the meaning of the well-formed part too, so that all errors are reported at once. Without the refused values,
  // something else can be incomplete: it is removed too, without a report.
  let remaining = withoutRefused(plain, first.error.issues)
  for (let round = 0; round < pruneRoundsMax; round++) {
    const next = rootSchema.safeParse(remaining, parsedOnce)
    if (next.success) {
      interpret(next.data)
      return undefined
    }
    remaining = withoutRefused(remaining, next.error.issues)
  }
  return undefined
}

/** An incomplete value is at most this many levels above the one that was refused. */
const pruneRoundsMax = 6

function refuseTwoTokens(files: readonly LocatedMap[], report: Report): void {
  const found = files.flatMap((file) =>
    tokenKeys.flatMap((key) => {
      const at = locatedAt(file, key.split('.'))
      return at?.kind === 'scalar' && at.value !== null ? [{ key, at: at.at, value: at.value }] : []
    }),
  )
  const [first, ...others] = found
  for (const other of others) {
    const isFile = (key: string): boolean => key === 'muster.token_file'
    // The same token may be set twice.
    if (first === undefined || (other.value === first.value && isFile(other.key) === isFile(first.key)))
      continue
    report.error(
      other.at,
      other.key,
      `conflicts with another token, set by ${first.key} in ${first.at.file}:${first.at.line}`,
      'A node can belong to only one cluster. Keep one token.',
    )
  }
}

/** Keeps the secrets of a file out of all excerpts. */
export function hideSecrets(value: Located, report: Pick<Report, 'hide'>): void {
  if (value.kind === 'list') {
    for (const [index, item] of value.items.entries()) {
      hideSecrets(item, report)
      // `--agent-token` in one item, and its value in the next.
      const before = value.items[index - 1]
      if (before?.kind === 'scalar' && isSecretFlag(before.value) && item.kind === 'scalar')
        report.hide(item.text)
    }
  }
  if (value.kind !== 'map') return
  for (const [key, entry] of value.entries) {
    if (isSecretName(key) && entry.value.kind === 'scalar') report.hide(entry.value.text)
    // A URL under a mistyped key is as secret.
    if (key === 'alerts')
      for (const url of JSON.stringify(toPlain(entry.value) ?? '').match(/https?:[^"\\]+/g) ?? [])
        report.hide(url)
    hideSecrets(entry.value, report)
  }
}
