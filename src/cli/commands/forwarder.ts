import { resolve } from 'node:path'
import type { Command } from '../command.ts'

/** With an absolute path, main.ts runs it without loading the commands. */
export const forwarderCommand: Command = {
  path: ['forwarder'],
  hidden: true,
  summary: "Forward the overlay's packets",
  description:
    'Normally started by systemd or the agent. It exits when no agent has needed it for three minutes.',
  positionals: [{ name: 'DIRECTORY' }],
  examples: ['muster forwarder /run/muster'],
  run: async ({ words }) => {
    const { runForwarder } = await import('../../agent/forwarder.ts')
    await runForwarder(resolve(words[0] ?? ''))
  },
}
