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

/** Commands for the rollout of an image (`upgrade --site`) or a configuration (`config apply`). */
export const rolloutCommands: readonly Command[] = [
  {
    path: ['rollout', 'status'],
    aliases: [['upgrade', 'status']],
    subject: 'agent',
    summary: 'Show the progress of the rollout on every node',
    description: `With --watch, waits until the rollout ends. The exit code is then 0 if every online node is up to date, 1 if the
rollout needs your attention, and 3 after --timeout.`,
    flags: {
      watch: { type: 'boolean', short: 'w', summary: 'follow the rollout until it ends' },
      ...timeoutFlag,
      ...outputFlag,
      ...agentFlags,
    },
    examples: ['muster rollout status', 'muster rollout status --watch'],
    run: run('showRollout'),
  },
  {
    path: ['rollout', 'pause'],
    aliases: [['upgrade', 'pause']],
    subject: 'agent',
    summary: 'Pause the rollout',
    description:
      'No further node reboots. A node that is already rebooting finishes its upgrade, and downloads continue.',
    flags: orderFlags,
    examples: ['muster rollout pause --key muster-operator.key'],
    run: run('pauseRollout'),
  },
  {
    path: ['rollout', 'resume'],
    aliases: [['upgrade', 'resume']],
    subject: 'agent',
    summary: 'Resume a paused or halted rollout',
    description: `A node that failed retries, unless you skip it with --without. The other flags change the rollout strategy; settings
that you do not give keep their values.`,
    flags: { ...withoutFlag, ...paceFlags, ...orderFlags },
    examples: [
      'muster rollout resume --key muster-operator.key',
      'muster rollout resume --without edge-3 --key muster-operator.key',
    ],
    run: run('resumeRollout'),
  },
  {
    path: ['rollout', 'abort'],
    aliases: [['upgrade', 'abort']],
    subject: 'agent',
    summary: 'Abort the rollout; every node keeps what it runs',
    description: 'A node that is already rebooting finishes its upgrade. No node is rolled back.',
    flags: orderFlags,
    examples: ['muster rollout abort --key muster-operator.key'],
    run: run('abortRollout'),
  },
]
