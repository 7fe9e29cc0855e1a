import { existsSync } from 'node:fs'
import type { EventList } from '../../api/site-resources.ts'
import { applicationsText } from '../../terminal/applications-text.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { formatOf, formatterOf, printResource } from '../render.ts'
import { isForSite } from '../site-access.ts'

export const observingCommands: readonly Command[] = [
  {
    path: ['events'],
    subject: 'agent',
    summary: 'Show what has happened on all nodes, and who signed each change',
    description: `Times are converted to the clock of the node that you ask, so the sequence is right even if the clocks differ. \`~\` marks
an estimated time. Nodes whose events are missing are named on stderr. docs/reference/events.md lists the codes.`,
    flags: {
      since: {
        type: 'string',
        value: 'DURATION',
        summary: 'only the events of this last period, for example 1h',
      },
      limit: { type: 'string', value: 'N', default: '1000', summary: 'only the newest N events' },
      watch: { type: 'boolean', short: 'w', summary: 'keep printing new events until interrupted' },
      ...outputFlag,
      ...agentFlags,
    },
    examples: ['muster events --since 1h', 'muster events --watch', 'muster events -o json'],
    run: events,
  },
  {
    path: ['support'],
    subject: 'agent',
    summary: 'Save the status, events, logs, plans and configuration of the whole site to a file',
    description: `The file is a .tar.gz. Tokens, passwords and keys are removed; names, addresses and public keys are not. Read it before
you pass it on: muster cannot recognise every secret in a command line or in the log of k3s. With --host, the file is
written on this computer.`,
    positionals: [{ name: 'FILE' }],
    flags: { force: { type: 'boolean', summary: 'replace FILE if it exists' }, ...agentFlags },
    examples: ['muster support site.tar.gz'],
    run: support,
  },
]

/** `muster status` for the whole site. */
export async function showSite(invocation: Invocation): Promise<void> {
  const { terminal, flags } = invocation
  const { siteText } = await import('../site-text.ts')
  const client = await clientOf(invocation)
  const format = await formatterOf(terminal, formatOf(invocation))
  if (!flags.isSet('watch')) {
    const site = await client.site(optionsOf(invocation))
    const { applications } = (await client.status(optionsOf(invocation)).catch(() => undefined)) ?? {}
    const address = applications?.urls.length ? applicationsText(applications) : ''
    return void terminal.stdout.write(
      format(site, (view) => asTyped(invocation, siteText(site, view, address))),
    )
  }
  const screen = new Redraw(terminal.stdout)
  for await (const site of client.watchSite(reportingLosses(invocation, () => screen.forget()))) {
    const text = (): string => format(site, (view) => asTyped(invocation, siteText(site, view)))
    if (formatOf(invocation) === 'json') terminal.stdout.write(`${JSON.stringify(site)}\n`)
    else if (terminal.stdout.isTTY === true) screen.draw(text())
    else terminal.stdout.write(`${text()}---\n`)
  }
}

/** A site folder supplies the key, so its owner can type a node's hint without that flag. */
export function asTyped(invocation: Invocation, text: string): string {
  return isForSite(invocation) ? text.replaceAll(/\s+--operator-key\s+FILE/g, '') : text
}

function reportingLosses(invocation: Invocation, onLoss?: () => void): ReturnType<typeof optionsOf> {
  return optionsOf(invocation, (event) => {
    if (event.type !== 'unreachable') return
    invocation.terminal.stderr.write(`muster: ${event.error.message}\n`)
    onLoss?.()
  })
}

async function events(invocation: Invocation): Promise<void> {
  const { terminal, flags } = invocation
  const since = flags.text('since')
  const query = {
    limit: wholeNumber('limit', flags.text('limit') ?? '', 1, 5_000),
    ...(since === undefined ? {} : { sinceMs: Math.round(durationMs('since', since)) }),
  }
  const { eventHeader, eventLines, gapLines } = await import('../site-text.ts')
  const client = await clientOf(invocation)
  const format = formatOf(invocation)
  const isTable = format === 'table' || format === 'wide'
  let notes: readonly string[] = []
  const printNotes = (list: EventList): void => {
    const lines = isTable ? gapLines(list) : []
    for (const line of lines) if (!notes.includes(line)) terminal.stderr.write(`note: ${line}\n`)
    notes = lines
  }
  if (!flags.isSet('watch')) {
    const list = await client.events(query, optionsOf(invocation))
    await printResource(terminal, format, list, (view) =>
      list.items.length === 0 ? '' : eventHeader(view) + eventLines(list.items, view),
    )
    if (isTable && list.items.length === 0) terminal.stderr.write('No events.\n')
    return printNotes(list)
  }
  const formatter = await formatterOf(terminal, format)
  let isFirst = true
  for await (const list of client.watchEvents(query, reportingLosses(invocation))) {
    const text = formatter(list, (view) => (isFirst ? eventHeader(view) : '') + eventLines(list.items, view))
    // One JSON value per line, so that other programs can read the stream.
    terminal.stdout.write(
      format === 'json' ? `${JSON.stringify(list)}\n` : `${text}${isTable ? '' : '---\n'}`,
    )
    printNotes(list)
    isFirst = false
  }
}

async function support(invocation: Invocation): Promise<void> {
  const { terminal, flags, words } = invocation
  const [path = ''] = words
  if (path === '-') throw usage('the bundle is written to a file: name one')
  if (existsSync(path) && !flags.isSet('force'))
    throw usage(`${path} exists: choose another name, or pass --force`)
  const client = await clientOf(invocation)
  const { bytes, nodes, missing } = await client.saveSupport(path, optionsOf(invocation))
  terminal.stdout.write(
    `Saved ${path} (${Math.ceil(bytes / 1_000)} kB) with ${nodes - missing.length} of ${nodes} nodes.\n`,
  )
  for (const { name, reason } of missing)
    terminal.stderr.write(`warning: the logs and configuration of ${name} are missing: ${reason}.\n`)
}
