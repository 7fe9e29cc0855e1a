import { parseArgs } from 'node:util'
import type { SiteFolder } from '../client/folder/site-folder.ts'
import { didYouMean, spanMs } from '../client/input.ts'
import { type MusterError, usage } from '../errors/index.ts'
import { type Command, type Flag, FlagValues, hostFlag } from './command.ts'
import { insteadOf } from './other-names.ts'

export { didYouMean, spanMs, usage }

/** A command with the words and flags it was given. */
export interface ParsedCommand {
  readonly command: Command
  readonly words: readonly string[]
  readonly flags: FlagValues
}

/** Flag of every command. */
const helpFlag: Flag = { group: 'General', type: 'boolean', short: 'h', summary: 'show this help' }

/** All flags of a command, `--help` included. */
export function flagsOf(command: Command): Readonly<Record<string, Flag>> {
  const host = command.takesHosts ? { ...hostFlag, multiple: true } : hostFlag
  return { ...command.flags, ...(command.subject && { host }), help: helpFlag }
}

/**
 * Takes each `--host` out of a command line: it may stand before the command or anywhere after it, up to a `--`. Throws
 * ERR_USAGE.
 */
export function takeHost(argv: readonly string[]): {
  readonly hosts: readonly string[]
  readonly rest: readonly string[]
} {
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length
  const at = argv.findIndex((word, index) => index < end && /^--host(=|$)/.test(word))
  if (at === -1) return { hosts: [], rest: argv }
  const [, joined] = argv[at]?.split(/=(.*)/s) ?? []
  const host = joined ?? (at + 1 < end ? argv[at + 1] : undefined)
  if (host === undefined || host === '') throw usage(`--host needs a value (${hostFlag.value})`)
  const { hosts, rest } = takeHost(argv.toSpliced(at, joined === undefined ? 2 : 1))
  return { hosts: [host, ...hosts], rest }
}

/**
 * Finds the command with the longest name that `argv` begins with, and the words after it. Undefined for a group
 * (`muster get`) or no command: the caller shows an overview. Throws ERR_USAGE with a suggestion.
 */
export function findCommand(
  commands: readonly Command[],
  argv: readonly string[],
): { command: Command; rest: readonly string[] } | undefined {
  const names = commands.flatMap((command) =>
    [command.path, ...(command.aliases ?? [])].map((path) => ({ path, command })),
  )
  const longestFirst = names.toSorted((a, b) => b.path.length - a.path.length)
  const found = longestFirst.find(({ path }) => path.every((word, index) => argv[index] === word))
  if (found !== undefined) return { command: found.command, rest: argv.slice(found.path.length) }
  // What follows a flag may be its value.
  const flagAt = argv.findIndex((word) => word.startsWith('-') && word !== '--help' && word !== '-h')
  const words = argv.slice(0, flagAt === -1 ? undefined : flagAt).filter((word) => !word.startsWith('-'))
  if (words.length === 0) return undefined
  const group = names.filter(({ path }) => path[0] === words[0])
  if (group.length > 0 && words.length === 1) return undefined
  if (group.length === 0) {
    const first = words[0] ?? ''
    const inGroups = commands.filter(({ path, hidden }) => !hidden && path[1] === first)
    const near =
      insteadOf(first) ||
      anyOf(inGroups.map(({ path }) => path.join(' '))) ||
      didYouMean(first, new Set(names.map(({ path }) => path[0] ?? '')))
    throw usage(`'${first}' is not a command${near}`)
  }
  const typed = words.slice(0, 2).join(' ')
  const listed = group.filter(({ path, command }) => path === command.path && !command.hidden)
  const verbs = [...new Set(group.map(({ path }) => path[1] ?? ''))]
  const near =
    insteadOf(typed) ||
    didYouMean(
      typed,
      verbs.map((verb) => `${words[0]} ${verb}`),
    )
  const choices = [...new Set(listed.map(({ path }) => path[1]))].join(', ')
  const known = near === '' ? `. \`muster ${words[0]}\` takes: ${choices}` : near
  throw usage(`'${typed}' is not a command${known}`)
}

/**
 * Parses the words and flags after a command's name. Throws ERR_USAGE for any that the command does not take. `commands`
 * are those that may have been meant.
 */
export function parseCommand(
  command: Command,
  argv: readonly string[],
  commands: readonly Command[] = [],
  site?: SiteFolder,
): ParsedCommand {
  const flags = new Map(Object.entries(flagsOf(command)))
  const options = Object.fromEntries(
    [...flags].map(([name, flag]) => [
      name,
      { type: flag.type, multiple: true, ...(flag.short === undefined ? {} : { short: flag.short }) },
    ]),
  )
  const { tokens } = parseArgs({
    args: [...argv],
    options,
    strict: false,
    allowPositionals: true,
    tokens: true,
  })
  const values = new Map<string, string[]>()
  const words: string[] = []
  let list = words
  for (const token of tokens) {
    if (token.kind === 'positional') list.push(token.value)
    else list = words
    if (token.kind !== 'option') continue
    const flag = flags.get(token.name)
    if (flag === undefined) throw unknownFlag(command, token.rawName)
    const value = flag.type === 'boolean' ? 'true' : token.value
    const isBlank = value?.trim() === '' && flag.mayBeEmpty !== true
    // `--device $UNSET --dry-run`
    const isNextFlag = token.inlineValue === false && flags.has(/^--([^=]+)/.exec(value ?? '')?.[1] ?? '')
    if (value === undefined || isBlank || isNextFlag)
      throw usage(`${token.rawName} needs a value (${flag.value ?? 'TEXT'})`)
    if (flag.type === 'boolean' && token.value !== undefined) throw usage(`${token.rawName} takes no value`)
    checkChoice(token.rawName, value, flag.choices)
    const given = values.get(token.name) ?? []
    if (given.length > 0 && flag.type === 'string' && flag.multiple !== true) {
      throw usage(`${token.rawName} is given twice`)
    }
    values.set(token.name, [...given, value])
    if (flag.takesList) list = values.get(token.name)!
  }
  for (const [name, flag] of flags) {
    if (flag.default !== undefined && !values.has(name)) values.set(name, [flag.default])
  }
  const usual = site && command.positionals?.[0]?.inSite?.(site, new FlagValues(values))
  if (words.length === 0 && usual !== undefined) words.push(usual)
  if (!values.has('help')) checkWords(command, words, commands)
  return { command, words, flags: new FlagValues(values) }
}

function unknownFlag(command: Command, typed: string): MusterError {
  const name = command.path.join(' ')
  const refusal = (advice: string): MusterError =>
    usage(`${typed} is not a flag of \`muster ${name}\`${advice}`)
  const known = Object.keys(flagsOf(command)).map((each) => `--${each}`)
  if (typed === '--json' && known.includes('--output')) return refusal('; did you mean `-o json`?')
  if (command.positionals?.at(-1)?.program === true)
    return refusal('; put the flags of the command to run after `--`')
  // `--key` for `--operator-key`
  const longer = known.filter((each) => each.endsWith(typed.slice(1)) && typed.startsWith('--'))
  return refusal(insteadOf(`${name} ${typed}`) || anyOf(longer) || didYouMean(typed, known))
}

/** A suggestion of all these names, as the end of a sentence; empty if there is none. */
function anyOf(names: readonly string[]): string {
  return names.length === 0 ? '' : `; did you mean ${names.map((name) => `'${name}'`).join(' or ')}?`
}

/** Reads a whole number from a flag. Throws ERR_USAGE if it is out of bounds. */
export function wholeNumber(name: string, text: string, min: number, max: number): number {
  const value = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN
  if (!(value >= min && value <= max)) {
    throw usage(`--${name} must be a whole number from ${min} to ${max}, not '${text}'`)
  }
  return value
}

/** Milliseconds of a time in seconds (`180`) or with a unit (`500ms`, `3m`). Throws ERR_USAGE. */
export function durationMs(name: string, text: string): number {
  const span = spanMs(text)
  if (span === undefined) throw usage(`--${name} must be a time such as 180, 30s or 3m, not '${text}'`)
  return span
}

/** Milliseconds of `--timeout`; undefined if it is not set. Throws ERR_USAGE. */
export function timeoutMsOf(flags: FlagValues): number | undefined {
  const text = flags.text('timeout')
  return text === undefined ? undefined : durationMs('timeout', text)
}

function checkWords(command: Command, words: readonly string[], commands: readonly Command[]): void {
  const expected = command.positionals ?? []
  const name = `muster ${command.path.join(' ')}`
  const missing = expected.find((each, index) => each.optional !== true && words[index] === undefined)
  if (missing !== undefined) throw usage(`\`${name}\` needs ${missing.name}`)
  if (words.length > expected.length && expected.at(-1)?.rest !== true) {
    const surplus = words[expected.length]
    // `npm run lab -- down`
    const beside = [...command.path.slice(0, -1), surplus].join(' ')
    const isMeant = commands.some(({ path }) => path.join(' ') === beside)
    const advice =
      insteadOf([...command.path, surplus].join(' ')) ||
      (isMeant ? `; did you mean \`muster ${beside}\`?` : '')
    throw usage(`\`${name}\` does not take '${surplus}'${advice}`)
  }
  const blank = words.includes('') ? (expected[words.indexOf('')] ?? expected.at(-1)) : undefined
  if (blank !== undefined && blank.program !== true) throw usage(`${blank.name} is empty`)
  for (const [index, word] of words.entries())
    checkChoice(expected[index]?.name ?? '', word, expected[index]?.choices)
}

function checkChoice(name: string, value: string, choices: readonly string[] | undefined): void {
  if (choices === undefined || choices.includes(value)) return
  throw usage(`${name} must be one of ${choices.join(', ')}, not '${value}'${didYouMean(value, choices)}`)
}
