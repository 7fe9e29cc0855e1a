// Proves two messages of the lab commands: for flags that have no effect beside a file, and after an interrupted wait.
import { afterEach, expect, it, vi } from 'vitest'
import { reportOutcome } from '../../src/cli/commands/lab-outcome.ts'
import type { Invocation } from '../../src/cli/command.ts'
import { muster } from './fake-agent.ts'

afterEach(() => vi.unstubAllEnvs())

it.each([
  ['lab', '--expect', '3'],
  ['lab', '--control-plane', '3'],
  ['lab', '--no-mdns'],
  ['vm', '--expect', '3'],
])('%s up refuses %s beside a file', async (group, flag, ...value) => {
  expect(await muster([group, 'up', '--config', '/no/file', flag, ...value])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(`${flag} has no effect with --config: set it in the file`),
  })
})

it('a wait that is ended by hand names commands that work when they are pasted', () => {
  vi.stubEnv('npm_lifecycle_event', 'lab')
  let said = ''
  const invocation = {
    terminal: { stderr: { write: (text: string) => (said += text) } },
    signal: AbortSignal.abort(),
    flags: { text: () => 'a' },
  } as unknown as Invocation
  const nothing = { reached: false, lacking: [], failure: '', hints: () => [], logTail: () => '' }
  const outcome = { ...nothing, goal: 'active', elapsedMs: 1, timeoutMs: 1, group: 'lab' }
  expect(reportOutcome(invocation, outcome)).toBe(1)
  expect(said).toContain('`npm run -s muster -- lab down --name a` removes it')
})
