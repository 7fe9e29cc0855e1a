import type {
  AddressList,
  ConditionList,
  ExplainResource,
  MemberList,
  PeerList,
  PlanResource,
} from '../../api/resources.ts'
import { formatTable } from '../../terminal/table.ts'
import { ask } from '../agent-access.ts'
import { agentFlags, type Command, outputFlag } from '../command.ts'
import { formatOf, printList, printResource } from '../render.ts'
import {
  addressColumns,
  assignmentColumns,
  conditionColumns,
  explanationText,
  memberColumns,
  peerColumns,
  planText,
} from '../resources.ts'

const flags = { ...outputFlag, ...agentFlags }

/** Makes a command that lists one kind of resource. */
function getCommand(
  noun: string,
  summary: string,
  print: (invocation: Parameters<Command['run']>[0]) => Promise<void>,
): Command {
  return {
    path: ['get', noun],
    subject: 'agent',
    summary,
    flags,
    examples: [`muster get ${noun}`, `muster get ${noun} -o wide`],
    run: print,
  }
}

export const getCommands: readonly Command[] = [
  {
    aliases: [['get', 'members']],
    ...getCommand('nodes', 'List the nodes, with their state and role', async (invocation) => {
      const list = await ask<MemberList>(invocation, '/v1/members')
      await printList(invocation.terminal, formatOf(invocation), list, memberColumns(list.now))
    }),
  },
  getCommand('plan', 'Show the plan that the voters agreed on', async (invocation) => {
    const plan = await ask<PlanResource>(invocation, '/v1/plan')
    await printResource(invocation.terminal, formatOf(invocation), plan, (view) => planText(plan, view))
  }),
  getCommand(
    'peers',
    'List the other machines: how each was found, and its last error',
    async (invocation) => {
      const list = await ask<PeerList>(invocation, '/v1/peers')
      await printList(invocation.terminal, formatOf(invocation), list, peerColumns)
    },
  ),
  getCommand('conditions', 'List the conditions of this node and whether each is met', async (invocation) => {
    const list = await ask<ConditionList>(invocation, '/v1/conditions')
    await printList(invocation.terminal, formatOf(invocation), list, conditionColumns(list.now))
  }),
  getCommand('addresses', 'List the overlay addresses and their nodes', async (invocation) => {
    const list = await ask<AddressList>(invocation, '/v1/addresses')
    await printList(invocation.terminal, formatOf(invocation), list, addressColumns)
  }),
  {
    path: ['plan', 'explain'],
    subject: 'agent',
    summary: 'Explain why a node has its role and its addresses',
    positionals: [{ name: 'NODE' }],
    flags,
    examples: ['muster plan explain h3', 'muster plan explain 12D3KooW…'],
    run: async (invocation) => {
      const node = encodeURIComponent(invocation.words[0] ?? '')
      const explanation = await ask<ExplainResource>(invocation, `/v1/explain?node=${node}`)
      await printResource(invocation.terminal, formatOf(invocation), explanation, () =>
        explanationText(explanation),
      )
    },
  },
  {
    path: ['role', 'list'],
    subject: 'agent',
    summary: 'List the nodes with their roles, like the command of Kairos',
    flags,
    examples: ['muster role list'],
    run: async (invocation) => {
      const plan = await ask<PlanResource>(invocation, '/v1/plan')
      await printResource(invocation.terminal, formatOf(invocation), plan, (view) =>
        formatTable(assignmentColumns, plan.items, view),
      )
    },
  },
]
