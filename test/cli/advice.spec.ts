// Proves that the commands that muster and its documentation recommend exist, with their flags. The calls are extracted
// from the text of the sources and pages.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { findCommand, flagsOf } from '../../src/cli/arguments.ts'
import { commands } from '../../src/cli/commands.ts'

const top = fileURLToPath(new URL('../..', import.meta.url))
const firstWords = new Set(
  commands.flatMap(({ path, aliases = [] }) => [path, ...aliases].map(([word]) => word)),
)

/** Calls in a text: in backquotes (escaped within a template), also without `muster` where a flag follows, or as a line of an example. */
function callsIn(text: string, isPage: boolean): readonly string[] {
  const quoted = [...text.matchAll(/`([a-z][^`\\\n]*)/g)].map((match) => match[1]!)
  // On a page, a sentence may begin with the name of the program: examples are in code blocks.
  const examples = isPage ? (text.match(/^```[^]*?^```/gm) ?? []).join('\n') : text
  const lines = [...examples.matchAll(/^(?:sudo )?(muster [^\n`]*)/gm)].map((match) => match[1]!)
  const short = quoted.filter((call) => /^[a-z]+ --/.test(call) && firstWords.has(call.split(' ')[0]))
  return [...quoted.filter((call) => call.startsWith('muster ')), ...short, ...lines]
    .filter((call) => !call.includes('${'))
    .map((call) => call.replace(/^muster /, ''))
}

/** What is wrong with a call; undefined where nothing is. */
function flawOf(call: string): string | undefined {
  // What follows a pipe, a comment or a wide gap is no part of it; of `a|b` each is as good.
  const [own = ''] = call.split(/ \| | #| {2}|[;>]/)
  const words = own.split(' ').map((word) => word.replaceAll(/^\[|\]$/g, '').split('|')[0]!)
  // `muster help`, and placeholders such as `muster COMMAND --help`.
  if (!/^[a-z]/.test(words[0]!) || words[0] === 'help') return undefined
  try {
    const found = findCommand(commands, words)
    if (found === undefined) return undefined
    const flags = Object.entries(flagsOf(found.command)).flatMap(([name, { short }]) => [
      `--${name}`,
      `-${short}`,
    ])
    const end = found.rest.indexOf('--')
    const given = found.rest.slice(0, end < 0 ? undefined : end).filter((word) => /^-./.test(word))
    const unknown = given.find((word) => !flags.includes(word.split('=')[0]!))
    return unknown === undefined ? undefined : `has no ${unknown}`
  } catch (error) {
    return (error as Error).message
  }
}

function filesBelow(folder: string, ending: string): readonly string[] {
  return readdirSync(join(top, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith(ending))
    .map((file) => join(folder, file))
}

it.each([
  ['status --watch', undefined],
  ['get nodes|plan  what they say', undefined],
  ['repair --plan-only', "'repair' is not a command"],
  ['machine reset --forget', 'has no --forget'],
])('a call `%s` is judged rightly', (call, flaw) => {
  if (flaw === undefined) expect(flawOf(call)).toBeUndefined()
  else expect(flawOf(call)).toContain(flaw)
})

it('names only commands and flags that exist', () => {
  const files = [
    'README.md',
    ...filesBelow('docs', '.md'),
    ...filesBelow('src', '.ts'),
    ...filesBelow('src', '.sh'),
  ]
  const calls = files.flatMap((file) =>
    callsIn(readFileSync(join(top, file), 'utf8'), file.endsWith('.md')).map((call) => ({ file, call })),
  )
  // Where nothing is found, nothing is proved.
  expect(calls.length).toBeGreaterThan(100)
  const wrong = calls.flatMap(({ file, call }) => {
    const flaw = flawOf(call)
    return flaw === undefined ? [] : `${file}: \`${call}\`: ${flaw}`
  })
  expect(wrong).toEqual([])
})
