import { existsSync, readFileSync } from 'node:fs'
import type { RolloutResource } from '../../api/resources.ts'
import type { MusterClient } from '../../client/client.ts'
import type { RolloutOptions } from '../../client/types.ts'
import type { ExitCode } from '../../errors/index.ts'
import { clientOf } from '../agent-access.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { imageFlags, startFlags, strategyFlags, timeoutFlag } from '../rollout/flags.ts'

const requestFlags = { ...signingFlags, ...outputFlag, ...agentFlags }
const { include: _, ...restartFlags } = startFlags

/** Commands for the rollout of an image (`rollout start --image`) or a configuration (`config apply`). */
export const rolloutCommands: readonly Command[] = [
  {
    path: ['rollout', 'start'],
    subject: 'agent',
    summary: 'Roll out a new image to every node',
    description: `Nodes download the image from each other and reboot into it one at a time; see docs/guides/upgrading.md.
In a site folder, the default image is that of \`muster iso\`.`,
    flags: { ...imageFlags, ...requestFlags },
    everyday: ['window'],
    examples: [
      'muster rollout start',
      'muster rollout start --image muster.tar --window 22:00-04:00',
      'muster rollout start --image oci:registry.example.com/os:stable --follow',
    ],
    run: async (invocation) => (await import('../rollout/upgrade-site.ts')).upgradeSite(invocation),
  },
  {
    path: ['rollout', 'restart'],
    subject: 'agent',
    summary: 'Reboot the nodes one after another',
    description: `Servers go first. Each node is drained, and the next one waits until it is ready again. Control it with
\`muster rollout status\`, \`pause\`, \`resume\` or \`abort\`.`,
    flags: {
      only: { type: 'string', value: 'NODE', multiple: true, summary: 'reboot this node, and no others' },
      ...restartFlags,
      ...requestFlags,
    },
    everyday: ['window'],
    examples: [
      'muster rollout restart',
      'muster rollout restart --only edge-2 --window 02:00-04:00 --no-wait',
    ],
    run: restart,
  },
  {
    path: ['rollout', 'delegate'],
    subject: 'agent',
    summary: 'Let the Rollout object in Kubernetes choose the image',
    description: `The object can choose a newer image of this repository that the image key has signed, and can suspend reboots. The
strategy is yours. \`muster rollout abort\` and \`muster rollout start\` end the delegation. See docs/guides/gitops.md.`,
    flags: {
      repository: {
        type: 'string',
        value: 'NAME',
        summary: '`oci:REGISTRY/REPOSITORY`, without a tag (default: the delegated one)',
      },
      'verify-key': {
        type: 'string',
        value: 'FILE',
        inSite: (site) => [site.path('imageKey')].find(existsSync),
        summary: 'the image key, or its public half (default: the one that the nodes trust)',
      },
      ...strategyFlags,
      ...requestFlags,
    },
    examples: ['muster rollout delegate --repository oci:registry.example.com/shop/os --window 22:00-04:00'],
    run: delegate,
  },
  {
    path: ['rollout', 'status'],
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
    everyday: ['timeout'],
    examples: ['muster rollout status', 'muster rollout status --watch'],
    run: (invocation) =>
      invocation.flags.isSet('watch')
        ? watch(invocation)
        : run(invocation, (client, options) => client.rolloutStatus(options), 'reads'),
  },
  {
    path: ['rollout', 'pause'],
    subject: 'agent',
    summary: 'Pause the rollout',
    description:
      'No further node reboots. A node that is already rebooting finishes its upgrade, and downloads continue.',
    flags: requestFlags,
    examples: ['muster rollout pause'],
    run: (invocation) => run(invocation, (client, options) => client.pauseRollout(options)),
  },
  {
    path: ['rollout', 'resume'],
    subject: 'agent',
    summary: 'Resume a paused or halted rollout',
    description: `A node does not retry a release that it has rolled back: exclude it with --without. The other flags change the rollout
strategy; settings that you do not give keep their values.`,
    flags: {
      ...strategyFlags,
      'ignore-holds': {
        type: 'boolean',
        summary: 'reboot nodes that Kubernetes holds, until the next request or image',
      },
      ...requestFlags,
    },
    everyday: ['without'],
    examples: ['muster rollout resume', 'muster rollout resume --without edge-3'],
    run: (invocation) =>
      run(invocation, (client, options) =>
        client.resumeRollout({ ...options, ignoreHolds: invocation.flags.isSet('ignore-holds') }),
      ),
  },
  {
    path: ['rollout', 'abort'],
    subject: 'agent',
    summary: 'Abort the rollout; every node keeps what it runs',
    description:
      'A node that is already rebooting finishes its upgrade. No node is rolled back. A site that follows a\nchannel or its Rollout object stops following it.',
    flags: requestFlags,
    examples: ['muster rollout abort'],
    run: (invocation) => run(invocation, (client, options) => client.abortRollout(options)),
  },
]

/** Makes one call, and prints the rollout that it returns. Returns 3 for a request that the voters have not applied. */
async function run(
  invocation: Invocation,
  call: (client: MusterClient, options: RolloutOptions) => Promise<RolloutResource>,
  kind: 'reads' | 'requests' = 'requests',
): Promise<ExitCode> {
  const { reportRequest, rolloutOptionsOf } = await import('../rollout/follow.ts')
  const { rolloutText } = await import('../rollout/text.ts')
  const client = await clientOf(invocation)
  const rollout = await call(client, rolloutOptionsOf(invocation))
  await printResource(invocation.terminal, formatOf(invocation), rollout, (view) =>
    rolloutText(rollout, view),
  )
  return kind === 'reads' ? 0 : reportRequest(invocation, rollout)
}

async function delegate(invocation: Invocation): Promise<ExitCode> {
  const [repository, path] = ['repository', 'verify-key'].map((name) => invocation.flags.text(name))
  const imageKey = path && readFileSync(path, 'utf8')
  return run(invocation, (client, options) => client.delegateRollout(repository, { ...options, imageKey }))
}

async function restart(invocation: Invocation): Promise<ExitCode> {
  const { rolloutOptionsOf, RolloutView } = await import('../rollout/follow.ts')
  const view = new RolloutView(invocation, 'restart')
  const options = rolloutOptionsOf(invocation, (event) => view.onEvent(event))
  const only = invocation.flags.texts('only')
  const client = await clientOf(invocation)
  return view.finish(client.restartNodes({ ...options, nodes: only.length === 0 ? undefined : only }))
}

async function watch(invocation: Invocation): Promise<ExitCode> {
  const { rolloutOptionsOf, RolloutView } = await import('../rollout/follow.ts')
  const view = new RolloutView(invocation)
  const options = rolloutOptionsOf(invocation, (event) => view.onEvent(event))
  const client = await clientOf(invocation)
  return view.finish(client.followRollout(options))
}
