import type { ExitCode } from '../../errors/index.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import type * as changes from '../rollout/change.ts'
import { paceFlags, timeoutFlag, withoutFlag } from '../rollout/flags.ts'

const orderFlags = { ...signingFlags, ...outputFlag, ...agentFlags }

function run(name: keyof typeof changes): (invocation: Invocation) => Promise<ExitCode> {
  return async (invocation) => {
    const loaded = await import('../rollout/change.ts')
    return loaded[name](invocation)
  }
}

/** Commands for what was ordered for all machines: an image (`upgrade --site`), or a configuration. */
export const rolloutCommands: readonly Command[] = [
  {
    path: ['upgrade', 'status'],
    subject: 'agent',
    summary: 'Show what is rolled out, what each machine has, and what it waits for',
    description: `With --watch, it ends when the roll-out does: with exit code 0 if every machine that is on has what was ordered, 1 if
somebody has to do something, and 3 after --timeout.`,
    flags: {
      watch: { type: 'boolean', short: 'w', summary: 'show every change until the roll-out has ended' },
      ...timeoutFlag,
      ...outputFlag,
      ...agentFlags,
    },
    examples: ['muster upgrade status', 'muster upgrade status --watch'],
    run: run('showRollout'),
  },
  {
    path: ['upgrade', 'pause'],
    subject: 'agent',
    summary: 'Let no other machine restart for the roll-out until it is resumed',
    description: 'A machine that restarts just now goes on, and the others go on getting what is rolled out.',
    flags: orderFlags,
    examples: ['muster upgrade pause --key muster-operator.key'],
    run: run('pauseRollout'),
  },
  {
    path: ['upgrade', 'resume'],
    subject: 'agent',
    summary: 'Go on with a roll-out that is paused or halted',
    description: `A machine that failed may try again, unless it is left out. The other flags change the pace; what they do not name
stays as it was ordered.`,
    flags: { ...withoutFlag, ...paceFlags, ...orderFlags },
    examples: [
      'muster upgrade resume --key muster-operator.key',
      'muster upgrade resume --without edge-3 --key muster-operator.key',
    ],
    run: run('resumeRollout'),
  },
  {
    path: ['upgrade', 'abort'],
    subject: 'agent',
    summary: 'End a roll-out: each machine stays with what it runs',
    description: 'A machine that restarts just now still tries what is rolled out. Nobody goes back.',
    flags: orderFlags,
    examples: ['muster upgrade abort --key muster-operator.key'],
    run: run('abortRollout'),
  },
]
