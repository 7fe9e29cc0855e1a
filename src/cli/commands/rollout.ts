import type { ExitCode } from '../../errors/index.ts'
import { clientOf, noQuorumText, statusOf } from '../agent-access.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { siteFlags, strategyFlags, timeoutFlag } from '../rollout/flags.ts'

const requestFlags = { ...signingFlags, ...outputFlag, ...agentFlags }

/** Commands for the rollout of an image (`rollout start --image`) or a configuration (`config apply`). */
export const rolloutCommands: readonly Command[] = [
  {
    path: ['rollout', 'start'],
    subject: 'agent',
    summary: 'Roll out a new image to every node',
    description: `Nodes download the image from each other and reboot into it one at a time; see docs/guides/upgrading.md.
\`muster upgrade --site\` does the same. In a site folder, the default image is that of \`muster iso\`.`,
    flags: { ...siteFlags, site: { ...siteFlags['site']!, inSite: (site) => site.isos() }, ...requestFlags },
    examples: [
      'muster --host admin@192.0.2.7 rollout start --image muster.tar --operator-key muster-operator.key',
      'muster rollout start --image oci:registry.example.com/os:stable --follow --operator-key site.key',
    ],
    run: async (invocation) => (await import('../rollout/upgrade-site.ts')).upgradeSite(invocation),
  },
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
    run: (invocation) =>
      invocation.flags.isSet('watch') ? watch(invocation) : run(invocation, 'rolloutStatus'),
  },
  {
    path: ['rollout', 'pause'],
    aliases: [['upgrade', 'pause']],
    subject: 'agent',
    summary: 'Pause the rollout',
    description:
      'No further node reboots. A node that is already rebooting finishes its upgrade, and downloads continue.',
    flags: requestFlags,
    examples: ['muster rollout pause --operator-key muster-operator.key'],
    run: (invocation) => run(invocation, 'pauseRollout'),
  },
  {
    path: ['rollout', 'resume'],
    aliases: [['upgrade', 'resume']],
    subject: 'agent',
    summary: 'Resume a paused or halted rollout',
    description: `A node does not retry a release that it has rolled back: exclude it with --without. The other flags change the rollout
strategy; settings that you do not give keep their values.`,
    flags: { ...strategyFlags, ...requestFlags },
    examples: [
      'muster rollout resume --operator-key muster-operator.key',
      'muster rollout resume --without edge-3 --operator-key muster-operator.key',
    ],
    run: (invocation) => run(invocation, 'resumeRollout'),
  },
  {
    path: ['rollout', 'abort'],
    aliases: [['upgrade', 'abort']],
    subject: 'agent',
    summary: 'Abort the rollout; every node keeps what it runs',
    description:
      'A node that is already rebooting finishes its upgrade. No node is rolled back. A site that follows a\nchannel stops following it.',
    flags: requestFlags,
    examples: ['muster rollout abort --operator-key muster-operator.key'],
    run: (invocation) => run(invocation, 'abortRollout'),
  },
]

/** Makes one call, and prints the rollout that it returns. Returns 3 for a request that the voters cannot apply. */
async function run(
  invocation: Invocation,
  method: 'rolloutStatus' | 'pauseRollout' | 'resumeRollout' | 'abortRollout',
): Promise<ExitCode> {
  const { rolloutOptionsOf } = await import('../rollout/follow.ts')
  const { rolloutText } = await import('../rollout/text.ts')
  const client = await clientOf(invocation)
  const rollout = await client[method](rolloutOptionsOf(invocation))
  await printResource(invocation.terminal, formatOf(invocation), rollout, (view) =>
    rolloutText(rollout, view),
  )
  if (method === 'rolloutStatus' || rollout.serial <= rollout.applied) return 0
  const { conditions } = await statusOf(invocation)
  const noQuorum = conditions.find(({ type, status }) => type === 'VotersQuorum' && status === 'false')
  if (noQuorum === undefined) return 0
  invocation.terminal.stderr.write(`${noQuorumText({ noQuorum })}\n`)
  return 3
}

async function watch(invocation: Invocation): Promise<ExitCode> {
  const { rolloutOptionsOf, RolloutView } = await import('../rollout/follow.ts')
  const view = new RolloutView(invocation)
  const options = rolloutOptionsOf(invocation, (event) => view.onEvent(event))
  const client = await clientOf(invocation)
  return view.finish(client.followRollout(options))
}
