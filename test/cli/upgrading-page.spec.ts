// Proves that every command of docs/guides/upgrading.md is one that muster takes. test/lab/upgrading.lab.ts runs them.
import { expect, it } from 'vitest'
import { findCommand, parseCommand, takeHost } from '../../src/cli/arguments.ts'
import { commands } from '../../src/cli/commands.ts'
import { commandsOfPage } from '../support/page-commands.ts'

const calls = commandsOfPage('docs/guides/upgrading.md')

it('has the commands of an upgrade, from the build to the end', () => {
  expect(calls.length).toBeGreaterThan(8)
})

it.each(calls.map((words) => [words.join(' '), words] as const))('%s', (_, words) => {
  const { command, rest } = findCommand(commands, takeHost(words).rest)!
  expect(parseCommand(command, rest, commands).command.path.length).toBeGreaterThan(0)
})
