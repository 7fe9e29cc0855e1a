// Proves that the top-level help fits one screen and leads to every command, and that older spellings still work.
import { expect, it } from 'vitest'
import { findCommand, parseCommand } from '../../src/cli/arguments.ts'
import { commands } from '../../src/cli/commands.ts'
import { placesOf } from '../../src/cli/completion.ts'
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
    /Commands:\n( {2}machine (rollback|slots|reset|status|seal|disks|forget-disk) .*\n){7}\n/,
  )
  for (const words of [['console'], ['machine', 'apply'], ['machine', 'write-release']]) {
    expect(findCommand(commands, words)?.command.hidden).toBe(true)
    expect((await muster([...words, '--help'])).stdout).toContain(`Usage: muster ${words.join(' ')}`)
  }
})

it.each([
  ['get members', 'get nodes'],
  ...['status', 'pause', 'resume', 'abort'].map((verb) => [`upgrade ${verb}`, `rollout ${verb}`]),
  ...['admit', 'ban', 'unblock', 'remove', 'leave'].map((verb) => [verb, `node ${verb}`]),
  ...['slots', 'rollback', 'reset'].map((verb) => [verb, `machine ${verb}`]),
])('`%s` is an alias of `%s`', (alias, name) => {
  expect(findCommand(commands, alias.split(' '))?.command.path.join(' ')).toBe(name)
})

it.each([
  ['status', '--all', '--site', []],
  ['config apply', '--file', '--site', ['a']],
  ['rollout start', '--image', '--site', ['a']],
  ['rollout start', '--operator-key', '--key', ['a']],
  ['token new', '--operator-key', '--key', ['a']],
  ['image build', '--signing-key', '--key', ['a']],
  ['install', '--verify-key', '--key', ['a']],
])('`%s` takes, shows and completes %s like %s', async (name, alias, flag, value) => {
  const { command } = findCommand(commands, name.split(' '))!
  const { candidates } = placesOf(commands).find(({ words }) => words === name)!
  for (const spelling of [alias, flag]) {
    expect(parseCommand(command, [spelling, ...value]).flags.texts(flag.slice(2))).toEqual([
      value[0] ?? 'true',
    ])
    expect(candidates.has(spelling)).toBe(true)
  }
  expect((await muster([...command.path, '--help'])).stdout).toContain(`${alias}, ${flag}`)
})

it('every --key and --site has a name that says what it means', () => {
  const vague = commands.filter(({ flags = {} }) =>
    [flags['key'], flags['site']].some((flag) => flag !== undefined && flag.aliases === undefined),
  )
  expect(vague.map(({ path }) => path.join(' '))).toEqual([])
})

it.each([
  ['rollout pause --key a --operator-key b', 2, '--operator-key is given twice'],
  ['rollout start', 2, '--image SOURCE'],
  ['backup', 2, 'needs FILE'],
  ['backup create', 3, 'the file is ./create'],
  ['backup create package.json', 2, 'package.json exists'],
])('`%s` ends with %i and says: %s', async (line, code, message) => {
  const ran = await muster(line.split(' '), { MUSTER_SOCKET: '/nowhere/agent.sock' })
  expect(ran).toMatchObject({ code, stderr: expect.stringContaining(message) })
})
