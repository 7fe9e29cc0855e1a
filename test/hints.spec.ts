// Proves that every command, flag and key that a text of src names exists. It reads all strings, so no hint can be left out.
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { findCommand, flagsOf, parseCommand, takeHost } from '../src/cli/arguments.ts'
import type { Command } from '../src/cli/command.ts'
import { commands } from '../src/cli/commands.ts'
import { configSchema, type JsonSchema, schemaAt } from '../src/config/json-schema.ts'
import { isKnownFlag } from '../src/config/k3s-flags.ts'
import { defaultSpec } from '../src/core/model/spec.ts'
import { messageOf } from '../src/errors/index.ts'
import { readTree } from './architecture/tree.ts'
import { stringsOf } from './support/source-strings.ts'

const verbs = new Set(commands.map(({ path }) => path.join(' ')))
const allFlags = new Set(commands.flatMap((command) => Object.keys(flagsOf(command))))
const ownKeys = Object.keys(schemaAt(['muster'])?.properties ?? {})

/** Names that belong to another program or to the kernel, and `help`, which is no entry of the table: the start of the file's path, and the name. */
const exceptions: readonly (readonly [path: string, name: RegExp])[] = [
  ['src/os/image/', /^--(ultra|platform):|^muster\.mode:/],
  ['src/system/tar-index.ts', /^--sparse:/],
  ['src/errors/', /^muster help:/],
]

/** Commands in backticks, and those that a line ends with. */
function callsIn(text: string): readonly string[] {
  const quoted = [...text.matchAll(/`(?:sudo )?muster ([^`]+)`/g)].map(([, call = '']) => call)
  const bare = [...text.replaceAll(/`[^`]*`/g, '').matchAll(/: muster ([a-z][^\n,;]*[^\n.,;])$/gm)]
  return [
    ...quoted,
    ...bare.flatMap(([, call = '']) => (verbs.has(call.split(' ', 2).join(' ')) ? call : [])),
  ]
}

/** A hint may leave out words and values, or write a placeholder for one. */
function lenient(command: Command, words: readonly string[]): Command {
  const isOpen = words.some((word) => /…|^[A-Z]+$/.test(word))
  const open = <Part extends { readonly choices?: readonly string[] }>({ choices, ...part }: Part) =>
    isOpen || choices === undefined ? part : { ...part, choices }
  const positionals = (command.positionals ?? []).map((one) => ({ ...open(one), optional: true }))
  const flags = Object.entries(command.flags ?? {}).map(([name, flag]) => [name, open(flag)] as const)
  return { ...command, positionals, flags: Object.fromEntries(flags) }
}

function faultOfCall(call: string): string | undefined {
  try {
    const typed = call.split(/ [|>;&#]/)[0]!.match(/'[^']*'|"[^"]*"|\S+/g) ?? []
    const { rest: words } = takeHost(typed.at(-1) === '--host' ? [...typed, 'NODE'] : typed)
    // The rest of the line is computed.
    const end = words.findIndex(
      (word, at) => /…|^[A-Z]+$/.test(word) && (at === 0 || (at === 1 && !verbs.has(words[0]!))),
    )
    const found = findCommand(commands, end < 0 ? words : words.slice(0, end))
    if (found === undefined) return undefined
    const flags = flagsOf(found.command)
    const takesValue = (word = ''): boolean =>
      word.startsWith('--') && flags[word.slice(2)]?.type === 'string'
    const rest = found.rest.flatMap((word, at, all) => {
      if (word.includes('…') && !takesValue(all[at - 1])) return []
      return takesValue(word) && (all[at + 1] ?? '--').startsWith('--') ? [word, 'VALUE'] : word
    })
    parseCommand(lenient(found.command, rest), rest, commands)
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

/** Dotted names that begin like a key of the configuration, with or without `muster.`. */
function keysIn(text: string): readonly string[] {
  const starts = ['muster', 'install', ...ownKeys].join('|')
  const names = text.matchAll(
    new RegExp(String.raw`(?<![\w./:@…-])(?:${starts})(?:\.[a-zA-Z]\w*)+(?![\w/…(-])`, 'g'),
  )
  const isFile =
    /\.(ya?ml|json|js|md|iso|base|key|pub|service|internal|log|local|sock|conf|age|img|io|sh|parts|keys|tar|kubeconfig|\d)$/
  return [...names].flatMap(([name]) => (isFile.test(name) ? [] : name))
}

function hasKey([first, ...rest]: readonly string[], schema: JsonSchema): boolean {
  if (first === undefined) return true
  const { properties, additionalProperties: any, items, anyOf = [] } = schema
  const inner = properties?.[first] ?? (typeof any === 'object' && properties === undefined ? any : undefined)
  return (
    (inner !== undefined && hasKey(rest, inner)) ||
    [...anyOf, ...(items ? [items] : [])].some((one) => hasKey([first, ...rest], one))
  )
}

function isInSpec(key: string): boolean {
  const inner = (value: unknown, name: string): unknown =>
    (value as Record<string, unknown> | undefined)?.[name]
  return key.split('.').reduce(inner, defaultSpec) !== undefined
}

function faultsIn(text: string): readonly string[] {
  const isKnown = (key: string): boolean =>
    [key, `muster.${key}`].some((path) => hasKey(path.split('.'), configSchema())) ||
    (text.includes('muster spec set') && isInSpec(key))
  // A flag in a longer quotation belongs to the command there.
  const flags = text
    .replaceAll(/`[^`]*`/g, (quoted) => (quoted.startsWith('`--') ? quoted : '…'))
    .matchAll(/(?:\b(?:[Pp]ass|[Aa]dd|[Ww]ith(?:out)?|[Uu]se|or) |`)--([a-z][a-z\d-]*)(?![\w…-])/g)
  return [
    ...callsIn(text).flatMap((call) => faultOfCall(call)?.replace(/^/, `muster ${call}: `) ?? []),
    ...[...flags].flatMap(([, name = '']) =>
      allFlags.has(name) || isKnownFlag(name) ? [] : `--${name}: no command has this flag`,
    ),
    ...keysIn(text).flatMap((key) => (isKnown(key) ? [] : `${key}: the configuration has no such key`)),
  ]
}

it.each([
  ['Run `muster admit …`.', "'admit' is not a command"],
  ['Run `muster node admit … --key FILE`.', '--key is not a flag'],
  ['See `muster get nodes -o long`.', 'must be one of'],
  ['Then run: muster volume restore … --before …', '--before is not a flag'],
  ['Pass --forse to go on.', 'no command has this flag'],
  ['Set k3s.clusterCidr on all nodes.', 'no such key'],
  ['Check `muster.alert`.', 'no such key'],
])('finds the fault in %j', (text, fault) => {
  expect(faultsIn(text)).toEqual([expect.stringContaining(fault)])
})

it('finds every command, flag and key that a text names', () => {
  const texts = [...readTree(fileURLToPath(new URL('..', import.meta.url)), ['src'])].flatMap(
    ([path, source]) => stringsOf(path, source).map(({ text }) => ({ path, text })),
  )
  const faults = texts.flatMap(({ path, text }) => faultsIn(text).map((fault) => ({ path, fault })))
  const excuses = (
    [start, name]: (typeof exceptions)[number],
    { path, fault }: (typeof faults)[number],
  ): boolean => path.startsWith(start) && name.test(fault)
  expect(texts.flatMap(({ text }) => callsIn(text)).length).toBeGreaterThan(500)
  expect(
    faults.flatMap((one) =>
      exceptions.some((each) => excuses(each, one)) ? [] : `${one.path}: ${one.fault}`,
    ),
  ).toEqual([])
  expect(
    exceptions.filter((each) => !faults.some((one) => excuses(each, one))),
    'needless exceptions',
  ).toEqual([])
})
