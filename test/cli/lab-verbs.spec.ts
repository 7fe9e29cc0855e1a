// Proves that the verbs which both kinds of lab share check their input before they act.
import { expect, it } from 'vitest'
import type { Command, Invocation } from '../../src/cli/command.ts'
import { type LabKind, type LabNetwork, memberVerb, networkVerbs } from '../../src/cli/commands/lab-verbs.ts'
import { machineLabs } from '../../src/cli/commands/vm.ts'

/** What a command did to a lab of m1 and m2, and printed or threw. */
async function run(
  verb: string,
  words: readonly string[],
  flags: Record<string, string> = {},
): Promise<string> {
  const seen: string[] = []
  const note = async (...what: readonly unknown[]): Promise<void> => void seen.push(what.join(' ').trim())
  const kind: LabKind<LabNetwork> = {
    ...machineLabs,
    open: async () => ({ heal: note, partition: (_, loss, delayMs) => note(loss, delayMs) }),
    members: () => ['m1', 'm2'],
    requireMember: (_, name) => (name === 'm3' ? Promise.reject(new Error('no m3')) : Promise.resolve()),
  }
  const wipe = memberVerb(kind, {
    verb: 'wipe',
    summary: '',
    done: 'wiped',
    act: (_, names) => note(...names),
  })
  const command: Command = [wipe, ...networkVerbs(kind)].find(({ path }) => path[1] === verb)!
  const given = { text: (name: string) => flags[name], isSet: (name: string) => name in flags }
  const invocation = { words, flags: given, terminal: { stderr: { write: note } } } as unknown as Invocation
  await Promise.try(() => command.run(invocation)).catch((error: Error) => note(error.message))
  return seen.join('; ')
}

it('acts on the named members or on all, and on none if the words are wrong', async () => {
  expect(await run('wipe', ['m2'])).toBe('m2; m2: wiped')
  expect(await run('wipe', [], { all: '' })).toBe('m1 m2; m1, m2: wiped')
  expect(await run('wipe', ['m1', 'm3'])).toBe('no m3')
  expect(await run('wipe', [])).toMatch(/^[^;]*specify a machine, or --all$/)
  expect(await run('wipe', ['m1'], { all: '' })).toMatch(/^[^;]*not both$/)
})

it('drops all packets, unless it is asked to delay them', async () => {
  expect(await run('partition', ['m1', '/', 'm2'])).toBe('100 0; m1 / m2: 100% packet loss')
  expect(await run('partition', ['m1 > m2'], { delay: '80ms' })).toBe(
    '0 80; m1 > m2: 0% packet loss, 80 ms added latency',
  )
})
