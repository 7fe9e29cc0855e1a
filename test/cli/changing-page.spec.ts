// Proves that every command of docs/guides/changing.md is one that muster takes. test/agent/config-changes.lab.ts runs them.
import { expect, it } from 'vitest'
import { findCommand, parseCommand, takeHost } from '../../src/cli/arguments.ts'
import { commands } from '../../src/cli/commands.ts'
import { commandsOfPage } from '../support/page-commands.ts'

const calls = commandsOfPage('docs/guides/changing.md', 'Apply a file from outside the folder')

it('has the commands of a change, from the present file to the order', () => {
  expect(calls.map((words) => words.slice(0, 2))).toContainEqual(['config', 'site'])
  expect(calls.filter((words) => words.includes('apply'))).toHaveLength(2)
})

it.each(calls.map((words) => [words.join(' '), words] as const))('%s', (_, words) => {
  const { command, rest } = findCommand(commands, takeHost(words).rest)!
  expect(parseCommand(command, rest, commands).command).toBe(command)
})
