import { settleHeap } from '../../system/small-heap.ts'
import { thisProgram } from '../../system/this-program.ts'
import { type Command, type Flag } from '../command.ts'

/** Flags that say which cloud-config files to read. */
export const configFlags: Readonly<Record<'config' | 'root', Flag>> = {
  config: {
    type: 'string',
    short: 'c',
    value: 'FILE',
    multiple: true,
    summary: 'a cloud-config file (default: /etc/muster/*.yaml)',
  },
  root: { type: 'string', mayBeEmpty: true, value: 'DIR', summary: 'prefix for all paths of the machine' },
}

/** For about this long after its start, the agent loads more code: for links, the plan and k3s. */
const loadsMs = 10_000

/** Work that a stopped agent has left behind gets this long. The next start repeats it. */
const lingerMs = 500

/** `process.exit` would wait for a thread that is blocked on a file. For systemd, SIGTERM is a clean end too. */
function exitNow(): void {
  if (!process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq'))) process.exit()
  process.removeAllListeners('SIGTERM').kill(process.pid, 'SIGTERM')
}

export const agentCommand: Command = {
  path: ['agent'],
  summary: 'Run the agent in the foreground',
  description: `Discovers the other nodes, agrees on a plan with them, sets up the overlay network, and runs k3s in the planned role.
Logs every state change to stderr. Normally started by systemd.`,
  flags: {
    ...configFlags,
    k3s: {
      type: 'string',
      value: 'PATH',
      summary: 'path of the k3s binary, or a version to download (default: as configured)',
    },
    services: {
      type: 'string',
      value: 'KIND',
      choices: ['systemd', 'process'],
      default: 'systemd',
      summary: 'how k3s is supervised',
    },
    'log-format': {
      type: 'string',
      value: 'FORMAT',
      choices: ['text', 'json'],
      summary: 'log format (default: text on a terminal, otherwise json)',
    },
  },
  examples: ['muster agent', 'muster agent --config site.yaml --log-format json'],
  run: async (invocation) => {
    const { flags, terminal, signal } = invocation
    const { runAgent } = await import('../../agent/main.ts')
    const { keepReturningMemory } = await import('../../system/return-memory.ts')
    keepReturningMemory()
    const format = flags.text('log-format') ?? (terminal.stderr.isTTY === true ? 'text' : 'json')
    const k3s = flags.text('k3s')
    const { k3sFile } = await import('../k3s-release.ts')
    await runAgent(
      {
        configFiles: flags.texts('config'),
        root: flags.text('root') ?? '',
        k3sPath: k3s && (await k3sFile(k3s, 'program', invocation)),
        services: flags.text('services') === 'process' ? 'process' : 'systemd',
        program: thisProgram(),
        onStarted: () => void setTimeout(settleHeap, loadsMs).unref(),
        logFormat: format === 'json' ? 'json' : 'text',
      },
      signal,
    )
    setTimeout(exitNow, lingerMs).unref()
  },
}
