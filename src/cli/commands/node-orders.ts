import type {
  IdentityResource,
  LeaveRequest,
  MemberList,
  SignedRequestResource,
  SpecResource,
  StartRequest,
} from '../../api/resources.ts'
import type { KeyFile } from '../../agent/api/operator.ts'
import { formatAge } from '../../core/status/phrases.ts'
import type { MusterError } from '../../errors/index.ts'
import { ask, requireOperator, socketOf } from '../agent-access.ts'
import { durationMs, usage } from '../arguments.ts'
import { agentFlags, type Command, type Invocation } from '../command.ts'
import { requireOperatorKey, signingFlags } from '../operator-key.ts'
import { showNodes } from '../review.ts'
import { drainFlags, leaveDrained } from './draining.ts'
import { noMajorityText } from './no-majority.ts'
import { awaitGoal } from './wait.ts'

/** Printed if the wait ends early, since that does not cancel the leave request. */
const goesOnLeaving = 'This machine is still leaving the cluster. `muster leave --cancel` lets it stay.\n'

/** Commands that decide about single machines. */
export const nodeOrderCommands: readonly Command[] = [
  {
    path: ['leave'],
    subject: 'agent',
    summary: 'Remove this machine from the cluster for good, and wait until that is certified',
    description: `The node is drained first: its pods move to other machines, as their disruption budgets allow. A server then
hands over its place in the control plane; if no other machine can take it, the request is refused. The address becomes
free with the plan that retires the node. k3s is stopped, and the machine deletes what it joined with; data of pods
stay. The servers delete the Node in Kubernetes.`,
    flags: {
      cancel: { type: 'boolean', summary: 'cancel the leave request: the machine stays, or joins again' },
      'no-wait': { type: 'boolean', summary: 'send the leave request and return at once' },
      timeout: {
        type: 'string',
        value: 'TIME',
        default: '900',
        summary: 'longest wait, in seconds or as 15m',
      },
      ...drainFlags,
      ...agentFlags,
    },
    examples: ['muster leave', 'muster leave --no-drain', 'muster leave --cancel'],
    run: async (invocation) => {
      const { flags, terminal } = invocation
      // Check the flag before the machine begins to leave.
      durationMs('timeout', flags.text('timeout') ?? '')
      if (flags.isSet('cancel')) {
        const answer = await post(invocation, '/v1/leave', { cancel: true } satisfies LeaveRequest)
        terminal.stderr.write(`${answer.message}\n`)
        return
      }
      await leaveDrained(invocation, !flags.isSet('no-wait'))
      if (flags.isSet('no-wait')) return
      let hasLeft = false
      try {
        const code = await awaitGoal(invocation, 'Departed')
        hasLeft = code === 0
        return code
      } finally {
        terminal.stderr.write(hasLeft ? 'this node has left the cluster\n' : goesOnLeaving)
      }
    },
  },
  {
    path: ['remove'],
    subject: 'agent',
    summary: 'Remove a dead machine from the cluster for good',
    description: `Its name and its address become free as soon as a majority of the voters has heard nothing of it for the
cluster's \`dead_after\` (5 minutes, unless the spec says otherwise). A dead server keeps its place until another
machine has taken it. For a machine that is alive, run \`muster leave\` on it instead. If a removed machine comes back,
it joins again. If it comes back before it is removed, it stays, and the order ends. Give the order again if the machine
is still there much later. Signed with the operator key.`,
    positionals: [{ name: 'NODE' }],
    flags: { ...signingFlags, ...agentFlags },
    examples: ['muster remove edge-3 --key muster-operator.key'],
    run: async (invocation) => {
      const present = await ask<SpecResource>(invocation, '/v1/spec')
      requireOperator(present)
      const { items, now } = await ask<MemberList>(invocation, '/v1/members')
      const dead = memberOf(invocation.words[0] ?? '', items)
      await showNodes(invocation, 'The request removes:', [
        { name: invocation.words[0] ?? '', nodeId: dead.nodeId },
      ])
      const answer = await signed(invocation, async (key) => {
        const { removeRequest } = await import('../../agent/api/operator.ts')
        return removeRequest(key, present, dead)
      })
      const lacking = await noMajorityText(invocation)
      if (lacking !== undefined) return void invocation.terminal.stderr.write(`${lacking}\n`)
      const silence = dead.lastHeard === null ? 'Nothing' : `For ${formatAge(now - dead.lastHeard)}, nothing`
      const patience = formatAge(present.spec.timers.deadAfterMs)
      const name = dead.name === '' ? dead.nodeId : dead.name
      const place =
        dead.role === 'control-plane'
          ? '\nIt is a server: it keeps its place until another machine has taken it. Is there one?'
          : ''
      invocation.terminal.stderr.write(`${answer.message}
${silence} was heard of ${name}. After ${patience} of silence, the voters may retire it.${place}
\`muster plan explain ${name}\` says when it is retired. Then the servers delete its Node in Kubernetes.
`)
    },
  },
  {
    path: ['identity', 'keep'],
    subject: 'agent',
    summary: 'Confirm that this machine is the node whose disk it uses, and end its quarantine',
    description: `Use this only if the original machine is off for good: two machines with one key are worse than none. Signed
with the operator key; if the token has none, root on this machine decides.`,
    flags: { ...signingFlags, ...agentFlags },
    examples: ['muster identity keep --key muster-operator.key'],
    run: async (invocation) => {
      const present = await ask<IdentityResource>(invocation, '/v1/identity')
      if (present.quarantine === null) {
        invocation.terminal.stderr.write('the identity of this node is not in doubt\n')
        return
      }
      await showNodes(invocation, 'The request confirms the identity of:', [
        { name: 'this node', nodeId: present.nodeId },
      ])
      const answer =
        present.operatorKey === 'none'
          ? await post(invocation, '/v1/identity/keep', {})
          : await signed(invocation, async (key) => {
              const { keepRequest } = await import('../../agent/api/operator.ts')
              return keepRequest(key, present)
            })
      invocation.terminal.stderr.write(`${answer.message}\n`)
    },
  },
  {
    path: ['start'],
    subject: 'agent',
    summary: 'Found the cluster without machines that fell silent (bootstrap `auto` only)',
    description: `With \`auto\`, the founding waits for every machine that was ever heard of. Name those that are gone for good;
a machine that is only cut off could found a second cluster. Signed with the operator key; if the token has
none, root decides.`,
    flags: {
      without: { type: 'string', value: 'NODE', multiple: true, summary: 'node id, end of it, or hostname' },
      ...signingFlags,
      ...agentFlags,
    },
    examples: ['muster start --without h4 --key muster-operator.key'],
    run: async (invocation) => {
      const wanted = invocation.flags.texts('without')
      if (wanted.length === 0) throw usage('name the missing machines: --without NODE')
      const present = await ask<SpecResource>(invocation, '/v1/spec')
      const { items } = await ask<MemberList>(invocation, '/v1/members')
      const ids = wanted.map((text) => idOf(text, items))
      await showNodes(
        invocation,
        'The request leaves out:',
        ids.map((nodeId, index) => ({ name: wanted[index] ?? '', nodeId })),
      )
      const answer =
        present.operatorKey === 'none'
          ? await post(invocation, '/v1/start', { without: ids } satisfies StartRequest)
          : await signed(invocation, async (key) => {
              const { withoutRequest } = await import('../../agent/api/operator.ts')
              return withoutRequest(key, present, ids)
            })
      invocation.terminal.stderr.write(`${answer.message}\n`)
    },
  },
]

/** Finds a machine by its name in the plan, which is unique, or else like `found`. Throws ERR_USAGE. */
function memberOf(text: string, members: MemberList['items']): MemberList['items'][number] {
  const member = members.find(({ name }) => name === text) ?? found(text, members)
  if (member === undefined) throw unheard(text)
  return member
}

/** Finds a node id like `found`. A whole id is also taken if no such machine is known. Throws ERR_USAGE. */
function idOf(text: string, members: MemberList['items']): string {
  const member = found(text, members)
  if (member !== undefined) return member.nodeId
  if (/^[1-9A-HJ-NP-Za-km-z]{32,64}$/.test(text)) return text
  throw unheard(text)
}

/** The machine with this id, end of an id, or hostname. Throws ERR_USAGE if there are several. */
function found(text: string, members: MemberList['items']): MemberList['items'][number] | undefined {
  const matching = members.filter(
    ({ nodeId, hostname }) =>
      hostname === text || nodeId === text || (text.length >= 6 && nodeId.endsWith(text)),
  )
  if (matching.length > 1) {
    throw usage(`${text} may be any of ${matching.map(({ nodeId }) => nodeId).join(', ')}`)
  }
  return matching[0]
}

function unheard(text: string): MusterError {
  return usage(`no machine ${text} is known: see \`muster get members\``)
}

async function signed(
  invocation: Invocation,
  make: (key: KeyFile) => Promise<object>,
): Promise<SignedRequestResource> {
  return post(invocation, '/v1/order', await make(await requireOperatorKey(invocation)))
}

async function post(invocation: Invocation, path: string, body: object): Promise<SignedRequestResource> {
  const { callAgent } = await import('../../api/call.ts')
  const { signal } = invocation
  return callAgent<SignedRequestResource>(socketOf(invocation), 'POST', path, body, { signal })
}
