import { hasCode } from '../../errors/index.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { durationMs, timeoutMsOf, usage } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, timeFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { reportOutcome } from '../outcome.ts'
import { drainFlags } from './draining.ts'
import { leaveOptionsOf } from './leaving.ts'

/** Commands about single nodes. */
export const nodeCommands: readonly Command[] = [
  {
    path: ['node', 'leave'],
    isPerNode: true,
    subject: 'agent',
    summary: 'Drain this node and remove it from the cluster permanently',
    description: `The drain respects pod disruption budgets. A server then hands its role to a worker; if there is none to take it, the
request is refused. The node's address is released, k3s is stopped, and the node deletes its cluster credentials; pod
data stays. The servers delete its Kubernetes Node object. The command waits until the node has left. If the
site backs up its volumes, they move to other nodes before the drain.`,
    flags: {
      cancel: { type: 'boolean', summary: 'cancel the leave request: the node stays, or rejoins' },
      'no-wait': { type: 'boolean', summary: 'send the leave request and return immediately' },
      timeout: timeFlag('900', 'how long to wait, in seconds or as 15m'),
      ...drainFlags,
      ...agentFlags,
    },
    examples: [
      'muster node leave --host edge-3',
      'muster node leave --no-drain --host edge-3',
      'muster node leave --cancel --host edge-3',
    ],
    run: leave,
  },
  {
    path: ['node', 'remove'],
    subject: 'agent',
    summary: 'Remove a dead node from the cluster',
    description: `The node is removed, and its name and address are released, once a majority of the voters has not heard from it for
\`dead_after\` (5 minutes by default). A dead server is removed only after another node has replaced it. For a live
node, run \`muster node leave\` on it instead. A node that comes back before it is removed stays, and the request is
dropped; one that comes back later rejoins. The command waits until the node is removed, and
exits with 3 if the request is still pending. Needs the operator key.`,
    positionals: [{ name: 'NODE' }],
    flags: {
      timeout: timeFlag('600', 'how long to wait, in seconds or as 10m'),
      ...signingFlags,
      ...agentFlags,
    },
    examples: ['muster node remove edge-3'],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      const options = { ...optionsOf(invocation), timeoutMs: timeoutMsOf(invocation.flags) }
      const result = await client.remove(invocation.words[0] ?? '', options)
      if (result.isServer && !result.applied)
        invocation.terminal.stderr.write('It is a server, so another node must replace it first.\n')
      const done = `${result.name} is removed. The servers now delete its Kubernetes Node object.`
      return reportOutcome(invocation, result, done, 'switch the node on')
    },
  },
  {
    path: ['node', 'locate'],
    isPerNode: true,
    subject: 'agent',
    summary: "Make this node's machine beep and blink, so that a person can find it",
    description: `It uses what the hardware has: the speaker, the LEDs of the board, the lights of the network ports, and with ipmitool
the identify light. It also prints the model, serial number and location, which \`muster get machines\` has for a node
that is off.`,
    flags: { for: timeFlag('60', 'how long, up to 4m; 0 ends it'), ...agentFlags },
    examples: ['muster node locate --host edge-3', 'muster node locate --for 0 --host edge-3'],
    run: locate,
  },
  {
    path: ['identity', 'keep'],
    isPerNode: true,
    subject: 'agent',
    summary: "Confirm that this machine is the rightful owner of the node's identity, and end its quarantine",
    description: `Use this only if the original machine is permanently off: two machines must never run with the same identity. Needs
the operator key; if the token has none, root on this machine is enough.`,
    flags: { ...signingFlags, ...agentFlags },
    examples: ['muster identity keep --host edge-3'],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      invocation.terminal.stderr.write(`${await client.keepIdentity(optionsOf(invocation))}\n`)
    },
  },
  {
    path: ['start'],
    subject: 'agent',
    summary: 'Let waiting machines bootstrap the cluster, if the site has none',
    description: `Machines only join if their install media are used up or older than three days, or if they were in a cluster before.
In a site folder, this lets all of them bootstrap. Elsewhere, run it on each machine.

In \`auto\` mode, the bootstrap waits for every node that was ever seen. Name in --without only nodes that are gone
permanently: one that is merely partitioned could bootstrap a second cluster. That needs the token's operator key.`,
    flags: {
      without: {
        type: 'string',
        value: 'NODE',
        multiple: true,
        summary: 'hostname, node id, or the end of the id',
      },
      ...signingFlags,
      ...agentFlags,
    },
    examples: ['muster start', 'muster start --without h4'],
    run: async (invocation) => {
      const missing = invocation.flags.texts('without')
      if (missing.length === 0) return (await import('../machines/start.ts')).allowBootstrap(invocation)
      const client = await clientOf(invocation)
      invocation.terminal.stderr.write(`${await client.bootstrapWithout(missing, optionsOf(invocation))}\n`)
    },
  },
]

async function leave(invocation: Invocation): Promise<void> {
  const { flags, terminal, signal } = invocation
  const seen = new Set<string>()
  const options = leaveOptionsOf(invocation, ({ type }) => seen.add(type))
  const client = await clientOf(invocation)
  if (flags.isSet('cancel')) return void terminal.stderr.write(`${await client.cancelLeave(options)}\n`)
  if (flags.isSet('no-wait')) return client.leave({ ...options, wait: false })
  try {
    await client.leave(options)
  } catch (error) {
    // The end of the wait does not cancel the request.
    if (seen.has('leaving') || ((signal.aborted || hasCode(error, 'ERR_TIMEOUT')) && seen.has('draining')))
      terminal.stderr.write(
        'This node is still leaving the cluster. To keep it, run `muster node leave --cancel`.\n',
      )
    throw error
  }
  return void terminal.stderr.write('this node has left the cluster\n')
}

async function locate(invocation: Invocation): Promise<void> {
  const text = invocation.flags.text('for') ?? ''
  const seconds = text === '0' ? 0 : Math.ceil(durationMs('for', text) / 1_000)
  if (seconds > 240) throw usage('--for: the longest time is 4m')
  const { description, signals } = await (await clientOf(invocation)).locate(seconds, optionsOf(invocation))
  const { printable } = await import('../../client/review.ts')
  const outcome =
    signals.length === 0
      ? 'It has nothing that can beep or blink.'
      : `For ${seconds} s, look out for ${signals.join(', ')}.`
  const lines =
    seconds === 0 ? ['The signal has ended.'] : [description && `The machine: ${description}.`, outcome]
  for (const line of lines.filter(Boolean)) invocation.terminal.stdout.write(`${printable(line)}\n`)
}
