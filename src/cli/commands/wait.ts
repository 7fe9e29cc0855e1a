import { setTimeout as sleep } from 'node:timers/promises'
import type { StatusResource } from '../../api/resources.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { ask } from '../agent-access.ts'
import { didYouMean, durationMs, usage } from '../arguments.ts'
import { agentFlags, type Command, type Invocation } from '../command.ts'
import { waitingLine } from '../resources.ts'

/** How often the agent is asked. */
const askIntervalMs = 500

const planPhases = ['chartered', 'granted', 'active'] as const
const phases = ['discovery', 'membership', 'plan', 'overlay', 'install', 'k3s'] as const

export const waitCommand: Command = {
  path: ['wait'],
  subject: 'agent',
  summary: 'Wait until this node reaches a state, for example `active`',
  description: `GOAL is a state of the plan (chartered, granted, active), a phase of this node
(${phases.join(', ')}), \`ready\`, \`plan=N\` for a generation,
or a condition that must be met, for example OverlayReady.
Meanwhile, stderr shows what the node waits for. Exit code 3 if it takes too long.`,
  positionals: [{ name: 'GOAL', suggestions: ['ready', ...planPhases, ...phases] }],
  flags: {
    timeout: { type: 'string', value: 'TIME', default: '300', summary: 'longest wait, in seconds or as 5m' },
    ...agentFlags,
  },
  examples: ['muster wait active', 'muster wait OverlayReady --timeout 30s', 'muster wait plan=4'],
  run: (invocation) => awaitGoal(invocation, invocation.words[0] ?? ''),
}

/** Turns a goal into a test of the status. Throws ERR_USAGE. */
export function parseGoal(text: string): (status: StatusResource) => boolean {
  const planRank = planPhases.findIndex((phase) => phase === text)
  if (planRank >= 0) {
    return ({ plan }) => plan !== null && planPhases.findIndex((phase) => phase === plan.phase) >= planRank
  }
  const phaseRank = phases.findIndex((phase) => phase === text)
  if (phaseRank >= 0) return ({ phase }) => phases.findIndex((each) => each === phase) >= phaseRank
  if (text === 'ready') return (status) => status.plan?.phase === 'active' && holds(status, 'K3sReady')
  const generation = /^plan=(\d{1,9})$/.exec(text)?.[1]
  if (generation !== undefined) return ({ plan }) => plan !== null && plan.generation >= Number(generation)
  if (/^[A-Z][A-Za-z0-9]+$/.test(text)) return (status) => holds(status, text)
  throw usage(`'${text}' is not a goal: see \`muster wait --help\``)
}

/** Waits for a goal, within `--timeout`; returns 1 if interrupted. Throws ERR_TIMEOUT with what is still missing. */
export async function awaitGoal(invocation: Invocation, goal: string): Promise<ExitCode> {
  const { flags, terminal, signal } = invocation
  const isReached = parseGoal(goal)
  const timeoutMs = durationMs('timeout', flags.text('timeout') ?? '')
  const giveUpAt = performance.now() + timeoutMs
  let said = ''
  let line = ''
  for (;;) {
    try {
      const status = await ask<StatusResource>(invocation, '/v1/status')
      refuseUnknownCondition(goal, status)
      if (isReached(status)) return 0
      const waiting = status.waiting[0]
      line = waiting === undefined ? `${goal}, in phase ${status.phase}` : waitingLine(waiting, status.now)
      // Print a line only if more than the age and the next try has changed.
      const news =
        waiting === undefined ? line : `${waiting.for} ${waiting.have}/${waiting.need} ${waiting.message}`
      if (news !== said) terminal.stderr.write(`waiting for ${line}\n`)
      said = news
    } catch (error) {
      // The agent may be starting: wait for it too.
      if (!(error instanceof MusterError) || error.code !== 'ERR_AGENT_UNREACHABLE') throw error
      if (signal.aborted) return 1
      line = `the agent at ${error.details['path']} to answer`
      if (line !== said) terminal.stderr.write(`waiting for ${line}\n`)
      said = line
    }
    if (signal.aborted) return 1
    if (performance.now() >= giveUpAt) {
      throw new MusterError('ERR_TIMEOUT', {
        seconds: Math.round(timeoutMs / 1_000),
        detail: `not ${goal}; still waiting for ${line.replace(/\.$/, '')}`,
      })
    }
    await sleep(askIntervalMs, undefined, { signal }).catch(() => undefined)
  }
}

/** Refuses a condition that no node ever has. `Departed` is valid, but exists only while a node leaves and after. */
function refuseUnknownCondition(goal: string, { conditions }: StatusResource): void {
  const types = [...conditions.map(({ type }) => type), 'Departed']
  if (!/^[A-Z]/.test(goal) || conditions.length === 0 || types.includes(goal)) return
  throw usage(`'${goal}' is not a condition of a node${didYouMean(goal, types)}`)
}

function holds(status: StatusResource, type: string): boolean {
  return status.conditions.some((condition) => condition.type === type && condition.status === 'true')
}
