import { setTimeout as sleep } from 'node:timers/promises'
import type { StatusResource, WhyResource } from '../../api/resources.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { ask, socketOf } from '../agent-access.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { formatOf, printResource, resourceText } from '../render.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { folded } from '../../terminal/table.ts'
import { statusText } from '../resources.ts'

export const statusCommands: readonly Command[] = [
  {
    path: ['status'],
    subject: 'agent',
    summary: 'Show this node: its identity, its progress, and what it waits for',
    description: `For everything that the node waits for: how many there are and how many are needed, who is missing, since
when, and when the next try is. \`-o wide\` also shows the conditions that are met.`,
    flags: {
      watch: { type: 'boolean', short: 'w', summary: 'show every change' },
      ...outputFlag,
      ...agentFlags,
    },
    examples: ['muster status', 'muster status --watch', 'muster status -o json'],
    run: async (invocation) => {
      if (invocation.flags.isSet('watch')) return watch(invocation)
      return print(invocation, await ask<StatusResource>(invocation, '/v1/status'))
    },
  },
  {
    path: ['why'],
    subject: 'agent',
    summary: 'Explain what this node waits for, and what to do about it',
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster why'],
    run: async (invocation) => {
      const answer = await ask<WhyResource>(invocation, '/v1/why')
      await printResource(invocation.terminal, formatOf(invocation), answer, () =>
        answer.items.map((reason) => `${folded(reason, invocation.terminal.stdout.columns, 2)}\n`).join(''),
      )
    },
  },
]

async function print(invocation: Invocation, status: StatusResource): Promise<void> {
  invocation.terminal.stdout.write(await textOf(invocation, status))
}

function textOf(invocation: Invocation, status: StatusResource): Promise<string> {
  return resourceText(invocation.terminal, formatOf(invocation), status, (view) => statusText(status, view))
}

/** Shows every change until it is interrupted, with ages that go on. If the agent stops, waits until it is back. */
async function watch(invocation: Invocation): Promise<ExitCode> {
  const { signal, terminal } = invocation
  const { watchAgent } = await import('../../api/call.ts')
  const isData = formatOf(invocation) === 'json'
  const isScreen = terminal.stdout.isTTY === true && !isData
  const screen = new Redraw(terminal.stdout)
  let reported = ''
  let redrawing: NodeJS.Timeout | undefined
  while (!signal.aborted) {
    try {
      for await (const status of watchAgent<StatusResource>(socketOf(invocation), signal)) {
        clearInterval(redrawing)
        const receivedAt = performance.now()
        const draw = async (): Promise<void> => {
          screen.draw(
            await textOf(invocation, { ...status, now: status.now + performance.now() - receivedAt }),
          )
        }
        // One JSON value per line, so that other programs can read the stream.
        if (isData) terminal.stdout.write(`${JSON.stringify(status)}\n`)
        else if (isScreen) {
          await draw()
          redrawing = setInterval(() => void draw(), 1_000)
        } else {
          await print(invocation, status)
          terminal.stdout.write('---\n')
        }
      }
      reported = ''
    } catch (error) {
      // Wait for an agent that does not answer. Any other error ends the command.
      if (!(error instanceof MusterError) || error.code !== 'ERR_AGENT_UNREACHABLE') throw error
      const { message } = error
      if (!signal.aborted && message !== reported) {
        terminal.stderr.write(`muster: ${message}\n`)
        screen.forget()
      }
      reported = message
    } finally {
      clearInterval(redrawing)
    }
    await sleep(1_000, undefined, { signal }).catch(() => undefined)
  }
  return 1
}
