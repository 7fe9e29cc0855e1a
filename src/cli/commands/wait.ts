import { nodePhases, planPhases, siteGoals } from '../../client/goals.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { timeoutMsOf } from '../arguments.ts'
import { agentFlags, type Command, timeFlag } from '../command.ts'

export const waitCommand: Command = {
  path: ['wait'],
  subject: 'agent',
  summary: 'Wait until this node or the site reaches a state, for example `ready`',
  description: `GOAL is one of:
  ready         the cluster is active, and k3s, pods and DNS work on this node
  applications  the site has applications, and all of them are ready
  healthy       every node and application is ready, and no node reports a problem
  chartered     the initial plan is agreed
  granted       the initial servers are chosen
  active        the cluster is bootstrapped
  plan=N        this node has generation N of the plan, or a later one
  a phase       ${nodePhases.join(', ')}
  a condition   that must be true, for example OverlayReady
Progress goes to stderr. The exit code is 3 after --timeout.`,
  positionals: [{ name: 'GOAL', suggestions: ['ready', ...siteGoals, ...planPhases, ...nodePhases] }],
  flags: {
    timeout: timeFlag('300', 'how long to wait, in seconds or as 5m'),
    ...agentFlags,
  },
  examples: ['muster wait active', 'muster wait OverlayReady --timeout 30s', 'muster wait plan=4'],
  run: async (invocation) => {
    const timeoutMs = timeoutMsOf(invocation.flags)
    const client = await clientOf(invocation)
    await client.wait(invocation.words[0] ?? '', { ...optionsOf(invocation), timeoutMs })
  },
}
