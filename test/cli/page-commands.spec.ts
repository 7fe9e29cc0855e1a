// Proves without a lab that slow tests still find the sections of the manual that they execute, and that muster takes the
// commands for upgrades and changes.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { findCommand, parseCommand, takeHost } from '../../src/cli/arguments.ts'
import { commands } from '../../src/cli/commands.ts'
import { commandsOfPage } from '../support/page-commands.ts'

const top = join(import.meta.dirname, '../..')

it('finds commands in every section that a test names', () => {
  const sections = globSync('{test,simulations}/**/*.ts', { cwd: top }).flatMap((file) =>
    [...readFileSync(join(top, file), 'utf8').matchAll(/commandsOfPage\(\s*'([^']+)',\s*'([^']+)'/g)].map(
      ([, page = '', heading = '']) => ({ file, page, heading }),
    ),
  )
  expect(sections).not.toEqual([])
  expect(sections.filter(({ page, heading }) => commandsOfPage(page, heading).length === 0)).toEqual([])
})

it.each(['upgrading', 'changing', 'without-a-folder'])('takes every command of %s.md', (page) => {
  const calls = commandsOfPage(`docs/guides/${page}.md`)
  expect(calls).not.toEqual([])
  for (const words of calls) {
    const { command, rest } = findCommand(commands, takeHost(words).rest)!
    expect(() => parseCommand(command, rest, commands), words.join(' ')).not.toThrow()
  }
})
