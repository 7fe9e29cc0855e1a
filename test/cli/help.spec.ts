// Proves that the top-level help fits one screen and leads to every command, and that a removed spelling leads to the current one.
import { expect, it } from 'vitest'
import { findCommand } from '../../src/cli/arguments.ts'
import { commands, sections } from '../../src/cli/commands.ts'
import { overview } from '../../src/cli/help.ts'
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
  const words = new Set(
    commands.flatMap(({ path, hidden, isUnlisted }) => (hidden || isUnlisted ? [] : path.slice(0, 1))),
  )
  expect(listed.toSorted()).toEqual([...words].toSorted())
})

it('commands that only muster calls are hidden, but work', async () => {
  expect((await muster(['machine', '--help'])).stdout).toMatch(
    /Commands:\n( {2}machine (rollback|slots|reset|status|seal|disks|forget-disk|erase-disk) .*\n){8}\n/,
  )
  for (const words of [['console'], ['machine', 'apply'], ['machine', 'write-release']]) {
    expect(findCommand(commands, words)?.command.hidden).toBe(true)
    expect((await muster([...words, '--help'])).stdout).toContain(`Usage: muster ${words.join(' ')}`)
  }
})

it.each(['get volumes', 'role list', 'backup', 'config init'])(
  '`%s` works, but the overview leaves it out',
  async (name) => {
    const words = name.split(' ')
    expect((await muster([...words, '--help'])).stdout).toContain(`Usage: muster ${name} [FLAGS]`)
    const above = overview(sections, listed.includes(words[0]!) ? words.slice(0, 1) : [])
    expect(above).not.toContain(findCommand(commands, words)!.command.summary)
  },
)

/** Every command that had `--key`, with the flag that replaces it. */
const keys = commands.flatMap(({ path, flags = {} }) =>
  ['operator-key', 'signing-key', 'verify-key']
    .filter((name) => name in flags)
    .map((name) => [`${path.join(' ')} --key a`, `--${name}`]),
)

it('every removed spelling is a usage error that names the current one', async () => {
  expect(keys.length).toBeGreaterThan(40)
  for (const [removed = '', current = ''] of [
    ['get members', 'get nodes'],
    ['upgrade --follow', 'rollout start'],
    ...['status', 'pause', 'resume', 'abort'].map((verb) => [`upgrade ${verb}`, `rollout ${verb}`]),
    ...['admit', 'ban', 'unblock', 'remove', 'leave'].map((verb) => [verb, `node ${verb}`]),
    ...['slots', 'rollback', 'reset'].map((verb) => [verb, `machine ${verb}`]),
    ...['--site', '--image'].map((flag) => [`upgrade ${flag} a`, 'rollout start --image']),
    ['status --site', '--all'],
    ['config apply --site a', '--file'],
    ['rollout start --site a', '--image'],
    ...keys,
  ]) {
    const ran = await muster(removed.split(' '), { MUSTER_SOCKET: '/nowhere/agent.sock' })
    expect(ran, removed).toMatchObject({ code: 2, stdout: '', stderr: expect.stringContaining(current) })
  }
})

it.each([
  ['rollout pause --operator-key a --operator-key b', 2, '--operator-key is given twice'],
  ['rollout start', 2, '--image SOURCE'],
  ['backup', 2, 'needs FILE'],
  ['backup create', 3, 'the file is ./create'],
  ['backup create package.json', 2, 'package.json exists'],
])('`%s` ends with %i and says: %s', async (line, code, message) => {
  const ran = await muster(line.split(' '), { MUSTER_SOCKET: '/nowhere/agent.sock' })
  expect(ran).toMatchObject({ code, stderr: expect.stringContaining(message) })
})
