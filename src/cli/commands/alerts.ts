import type { AlertList, AlertTest } from '../../api/alert-resources.ts'
import { MusterError } from '../../errors/index.ts'
import { type Column, formatTable } from '../../terminal/table.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'

export const alertCommands: readonly Command[] = [
  {
    path: ['alerts', 'list'],
    subject: 'agent',
    summary: "List the site's alerts, and whether they were delivered",
    flags: { ...agentFlags, ...outputFlag },
    examples: ['muster alerts list'],
    run: list,
  },
  {
    path: ['alerts', 'test'],
    subject: 'agent',
    summary: 'Have a node send a test alert and a heartbeat',
    description: 'The node uses its own `muster.alerts` and proxy. See docs/guides/alerts.md.',
    flags: { ...agentFlags, ...outputFlag },
    examples: ['muster alerts test'],
    run: test,
  },
]

const columns: readonly Column<AlertList['items'][number]>[] = [
  { title: 'ALERT', of: ({ name }) => name },
  { title: 'NODE', of: ({ node }) => node || '-' },
  { title: 'STATUS', of: ({ status }) => status },
  { title: 'SINCE', of: ({ startsAt, endsAt }) => `${(endsAt ?? startsAt).slice(0, 16)}Z` },
  { title: 'SENT', of: ({ delivered }) => (delivered ? 'yes' : 'no') },
  { title: 'MESSAGE', of: ({ message }) => message },
]

async function list(invocation: Invocation): Promise<void> {
  const alerts = await (await clientOf(invocation)).alerts(optionsOf(invocation))
  await printResource(invocation.terminal, formatOf(invocation), alerts, (view) =>
    [
      alerts.items.length === 0 ? 'No alerts.\n' : formatTable(columns, alerts.items, view),
      ...alerts.faults.map((fault) => `${fault}\n`),
    ].join(''),
  )
}

async function test(invocation: Invocation): Promise<void> {
  const result = await (await clientOf(invocation)).testAlerts(optionsOf(invocation))
  await printResource(invocation.terminal, formatOf(invocation), result, () => acceptedText(result))
  const faults = result.items.flatMap(({ target, fault }) => (fault === '' ? [] : `the ${target}: ${fault}`))
  if (faults.length > 0)
    throw new MusterError('ERR_ALERTS_TEST', { node: result.node, detail: faults.join('; or ') })
}

function acceptedText({ node, format, items }: AlertTest): string {
  return items
    .filter(({ fault }) => fault === '')
    .map(
      ({ target, host }) =>
        `${host} has accepted a ${target === 'webhook' ? `test alert (format: ${format})` : target} from ${node}.\n`,
    )
    .join('')
}
