import type { StatusResource } from '../../api/resources.ts'
import { allIsWell } from '../../core/status/why.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { folded } from '../../terminal/table.ts'
import { clientOf, optionsOf, statusOf } from '../agent-access.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { formatOf, formatterOf, printResource } from '../render.ts'
import { statusText } from '../resources.ts'
import { isForSite } from '../site-access.ts'
import { asTyped, showSite } from './observing.ts'

export const statusCommands: readonly Command[] = [
  {
    path: ['status'],
    subject: 'agent',
    summary: 'Show the state of the site, or of one node',
    description: `In a site folder, shows whether the applications are ready and the data is backed up, and then every node. With
--host, or on a node, shows that node and what it is waiting for. \`-o wide\` adds the plan, and a node's id and the
conditions that are met. JSON and YAML describe the responding node, unless you pass --all.`,
    flags: {
      all: {
        type: 'boolean',
        summary: 'show every node of the site, as this node sees it',
      },
      watch: { type: 'boolean', short: 'w', summary: 'print every change until interrupted' },
      ...outputFlag,
      ...agentFlags,
    },
    examples: ['muster status', 'muster status --all', 'muster status --watch', 'muster status -o json'],
    run: async (invocation) => {
      const isText = ['table', 'wide'].includes(formatOf(invocation))
      if (invocation.flags.isSet('all') || (isText && isAboutSite(invocation))) return showSite(invocation)
      if (invocation.flags.isSet('watch')) return watch(invocation)
      const status = await statusOf(invocation)
      return printResource(invocation.terminal, formatOf(invocation), status, (view) =>
        statusText(status, view),
      )
    },
  },
  {
    path: ['why'],
    subject: 'agent',
    summary: 'Explain what is wrong with the site or with one node, and what to do about it',
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster why'],
    run: why,
  },
]

/** Operations are recorded in Kubernetes, which may be what is broken. */
const operationsMs = 10_000

async function why(invocation: Invocation): Promise<void> {
  const { terminal } = invocation
  const [client, format, options] = [await clientOf(invocation), formatOf(invocation), optionsOf(invocation)]
  const line = (text: string): string => `${folded(text, terminal.stdout.columns, 2)}\n`
  const answer = await client.why(options)
  const items = isAboutSite(invocation) ? await withOtherNodes(invocation, answer.items) : answer.items
  // A program looks for the node's own line that all is well.
  const resource = items[0]?.startsWith('Nothing: ') ? answer : { ...answer, items }
  if (format === 'json' || format === 'yaml') return printResource(terminal, format, resource, () => '')
  for (const item of items) terminal.stdout.write(line(asTyped(invocation, item)))
  const signal = AbortSignal.any([invocation.signal, AbortSignal.timeout(operationsMs)])
  const running = await client.operations({ signal }).catch(() => undefined)
  for (const { title, phase, message } of running?.items ?? [])
    terminal.stdout.write(line(`Under way: ${title} (${message?.replace(/\.$/, '') || phase}).`))
}

function isAboutSite(invocation: Invocation): boolean {
  return invocation.host === undefined && isForSite(invocation)
}

/** Adds what only other nodes report to the lines of the responding one. */
async function withOtherNodes(invocation: Invocation, own: readonly string[]): Promise<readonly string[]> {
  const { findingsOf } = await import('../site-text.ts')
  const site = await (await clientOf(invocation)).site(optionsOf(invocation))
  const others = findingsOf(site, site.via.nodeId)
    .filter(({ message }) => !own.some((line) => line.includes(message)))
    .map(({ who, message, hint }) => `${who}: ${message} ${hint}`.trim())
  // A stalled node knows its cause, at which the responding one can only guess.
  const stalled = site.nodes.some(
    ({ liveness, knowledge }) => liveness !== 'alive' && knowledge === 'current',
  )
  const seen = [`As ${site.via.name} sees it:`, ...own]
  if (own[0] !== allIsWell) return stalled ? [...others, ...seen] : [...seen, ...others]
  return others.length > 0 ? others : [`Nothing: ${site.summary}.`]
}

/** Prints every change until the command is interrupted. On a terminal, ages keep counting between changes. */
async function watch(invocation: Invocation): Promise<void> {
  const { stdout, stderr } = invocation.terminal
  const isJson = formatOf(invocation) === 'json'
  const format = await formatterOf(invocation.terminal, formatOf(invocation))
  const textOf = (status: StatusResource): string => format(status, (view) => statusText(status, view))
  const screen = new Redraw(stdout)
  let redrawing: NodeJS.Timeout | undefined
  const options = optionsOf(invocation, (event) => {
    if (event.type !== 'unreachable') return
    clearInterval(redrawing)
    stderr.write(`muster: ${event.error.message}\n`)
    screen.forget()
  })
  const client = await clientOf(invocation)
  try {
    for await (const status of client.watchStatus(options)) {
      clearInterval(redrawing)
      // One JSON value per line, so that other programs can read the stream.
      if (isJson) stdout.write(`${JSON.stringify(status)}\n`)
      else if (stdout.isTTY === true) {
        const receivedAt = performance.now()
        const draw = (): void =>
          screen.draw(textOf({ ...status, now: status.now + performance.now() - receivedAt }))
        draw()
        redrawing = setInterval(draw, 1_000)
      } else stdout.write(`${textOf(status)}---\n`)
    }
  } finally {
    clearInterval(redrawing)
  }
}
