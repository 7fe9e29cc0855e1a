// Proves that the top-level help fits one screen and leads to every command, and that older spellings still work.
import { expect, it } from 'vitest'
import { findCommand } from '../../src/cli/arguments.ts'
import { commands } from '../../src/cli/commands.ts'
import { muster } from './fake-agent.ts'

const lines = (await muster(['--help'])).stdout.trimEnd().split('\n')
const listed = lines.flatMap(
  (line) => /^(?: {2}|Other commands: )([a-z-]+(?:, [a-z-]+)*)/.exec(line)?.[1]?.split(', ') ?? [],
)

it('the top-level help fits 50 lines of 80 columns', () => {
  expect(lines.length).toBeLessThanOrEqual(50)
  expect(lines.filter((line) => line.length > 80)).toEqual([])
})

it('the top-level help lists the first word of every visible command exactly once', () => {
  const words = new Set(commands.flatMap(({ path, hidden }) => (hidden ? [] : path.slice(0, 1))))
  expect(listed.toSorted()).toEqual([...words].toSorted())
})

it('commands that only muster calls are hidden, but work', async () => {
  expect((await muster(['machine', '--help'])).stdout).toMatch(
    /Commands:\n( {2}machine (status|seal|disks|forget-disk) .*\n){4}\n/,
  )
  for (const words of [['console'], ['machine', 'apply'], ['machine', 'write-release']]) {
    expect(findCommand(commands, words)?.command.hidden).toBe(true)
    expect((await muster([...words, '--help'])).stdout).toContain(`Usage: muster ${words.join(' ')}`)
  }
})

it.each([
  ['get members', 'get nodes'],
  ...['status', 'pause', 'resume', 'abort'].map((verb) => [`upgrade ${verb}`, `rollout ${verb}`]),
])('`%s` is an alias of `%s`', (alias, name) => {
  expect(findCommand(commands, alias.split(' '))?.command.path.join(' ')).toBe(name)
})
