import type { Resource } from '../../api/resources.ts'
import type { MusterClient } from '../../client/client.ts'
import type { RequestOptions } from '../../client/types.ts'
import { formatTable, type TableView } from '../../terminal/table.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { agentFlags, type Command, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import {
  addressColumns,
  assignmentColumns,
  conditionColumns,
  controllerColumns,
  explanationText,
  nodeColumns,
  operationsText,
  peerColumns,
  planText,
  volumesText,
} from '../resources.ts'

/** Makes a command that reads one resource and prints it. */
function readCommand<R extends Resource<string>>(
  name: string,
  summary: string,
  read: (client: MusterClient, options: RequestOptions, words: readonly string[]) => Promise<R>,
  text: (resource: R, view: TableView) => string,
): Command {
  return {
    path: name.split(' '),
    subject: 'agent',
    summary,
    flags: { ...outputFlag, ...agentFlags },
    examples: [`muster ${name}`, `muster ${name} -o wide`],
    run: async (invocation) => {
      const resource = await read(await clientOf(invocation), optionsOf(invocation), invocation.words)
      await printResource(invocation.terminal, formatOf(invocation), resource, (view) => text(resource, view))
    },
  }
}

export const getCommands: readonly Command[] = [
  {
    ...readCommand(
      'get nodes',
      'List the nodes, with their state and role',
      (client, options) => client.nodes(options),
      ({ now, items }, view) => formatTable(nodeColumns(now), items, view),
    ),
    aliases: [['node', 'list']],
  },
  {
    ...readCommand(
      'get volumes',
      'List the local volumes, with their node and state',
      (client, options) => client.volumes(options),
      volumesText,
    ),
    isUnlisted: true,
  },
  readCommand(
    'get plan',
    'Show the plan that the voters agreed on',
    (client, options) => client.plan(options),
    planText,
  ),
  readCommand(
    'get peers',
    "List this node's peers: how each was discovered, its path, and its last error",
    (client, options) => client.peers(options),
    ({ items }, view) => formatTable(peerColumns, items, view),
  ),
  readCommand(
    'get conditions',
    "List this node's conditions",
    (client, options) => client.conditions(options),
    ({ now, items }, view) => formatTable(conditionColumns(now), items, view),
  ),
  readCommand(
    'get controllers',
    "List the loops of this node's agent, and whether they work",
    (client, options) => client.controllers(options),
    ({ items }, view) => formatTable(controllerColumns, items, view),
  ),
  readCommand(
    'get operations',
    'List the reboots, changes of applications and moves of volumes that are under way',
    (client, options) => client.operations(options),
    operationsText,
  ),
  readCommand(
    'get addresses',
    'List the overlay addresses and their nodes',
    (client, options) => client.addresses(options),
    ({ items }, view) => formatTable(addressColumns, items, view),
  ),
  {
    ...readCommand(
      'plan explain',
      'Explain why a node has its role and its addresses',
      (client, options, [node = '']) => client.explain(node, options),
      explanationText,
    ),
    positionals: [{ name: 'NODE' }],
    examples: ['muster plan explain h3', 'muster plan explain 12D3KooW…'],
  },
  {
    ...readCommand(
      'role list',
      'List the nodes with their roles, like `kairos role list`',
      (client, options) => client.plan(options),
      ({ items }, view) => formatTable(assignmentColumns, items, view),
    ),
    isUnlisted: true,
  },
]
