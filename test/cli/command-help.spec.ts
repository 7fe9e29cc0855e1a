// Proves for every command that its help begins with examples that parse in a site folder, and lists each flag once, in
// short lists.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { findCommand, flagsOf, parseCommand, type ParsedCommand, takeHost } from '../../src/cli/arguments.ts'
import { commands } from '../../src/cli/commands.ts'
import { commandHelp } from '../../src/cli/help.ts'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'

const listLengthMax = 8

const site = new SiteFolder(mkdtempSync(join(tmpdir(), 'muster-help-')))
writeFileSync(site.path('settings'), '{ "name": "shop" }')
mkdirSync(site.path('output'))
writeFileSync(join(site.path('output'), 'muster.iso'), '')
afterAll(() => rmSync(site.directory, { recursive: true }))

/** Parses the call of muster in a line for the shell. */
function parse(example: string): ParsedCommand {
  const tokens = example.replace(/^.*?muster /, '').match(/'[^']*'|[|<>;)]|[^\s|<>;)]+/g) ?? []
  const end = tokens.findIndex((token) => /^[|<>;)]/.test(token))
  const words = tokens.slice(0, end === -1 ? undefined : end).map((word) => word.replaceAll("'", ''))
  const { command, rest } = findCommand(commands, takeHost(words).rest)!
  return parseCommand(command, rest, commands, site)
}

describe.each(commands.map((command) => [command.path.join(' '), command] as const))('%s', (_, command) => {
  const paragraphs = commandHelp(command).split('\n\n')
  const lists = paragraphs.map((text) =>
    [...text.matchAll(/^ {2}(?:-\w, | {4})(?:--\S+, )?--(\S+)/gm)].map(([, name]) => name),
  )

  it('lists each flag once, in short lists', () => {
    expect(lists.flat().map(String).toSorted()).toEqual(Object.keys(flagsOf(command)).toSorted())
    expect(lists.filter((list) => list.length > listLengthMax)).toEqual([])
  })

  it('shows examples and everyday flags right after the usage', () => {
    const plain = Object.entries(flagsOf(command)).flatMap(([name, { group }]) => (group ? [] : name))
    expect(paragraphs[2]).toMatch(/^Examples:\n/)
    expect(lists[3]).toEqual(expect.arrayContaining([...plain, ...(command.everyday ?? [])]))
  })

  it('has examples that parse', () => {
    for (const example of command.examples) expect(parse(example).command.run, example).toBe(command.run)
  })

  it('begins with an example that leaves out what a site folder supplies', () => {
    const first = command.examples[0]!
    const { flags } = parse(first)
    const supplied = Object.entries(flagsOf(command)).flatMap(([name, { inSite }]) => (inSite ? name : []))
    expect(supplied.filter((name) => flags.isSet(name))).toEqual([])
    expect(first).not.toMatch(/--host \S+@/)
  })
})
