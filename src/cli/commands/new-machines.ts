import { apiVersion } from '../../api/resources.ts'
import type { MachineWatch } from '../../client/connect/machines.ts'
import { MusterError } from '../../errors/index.ts'
import { formatTable } from '../../terminal/table.ts'
import { rootOf } from '../agent-access.ts'
import { type Command, type Invocation, outputFlag, rootFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { openSiteSocket } from '../site-access.ts'
import { folderOf } from '../site-defaults.ts'

/** Commands about machines that may not be nodes yet. */
export const newMachineCommands: readonly Command[] = [
  {
    path: ['get', 'machines'],
    usesSite: true,
    summary: "List the site's machines, including those that are still installing",
    description: 'Run it in the site folder. It searches the local network and the relays.',
    flags: { ...outputFlag, ...signingFlags },
    examples: ['muster get machines', 'muster get machines -o json'],
    run: async (invocation) => {
      const watch = await machineWatchOf(invocation)
      const { machineColumns } = await import('../machines/text.ts')
      const { items, tried } = await watch.search(invocation.signal)
      if (items.length === 0) throw new MusterError('ERR_SITE_NOT_FOUND', { path: 'the site', detail: tried })
      const resource = { apiVersion, kind: 'MachineList', items } as const
      await printResource(invocation.terminal, formatOf(invocation), resource, (view) =>
        formatTable(machineColumns, items, view),
      )
    },
  },
  {
    path: ['install', 'confirm'],
    usesSite: true,
    summary: 'Let a waiting machine erase its disk and install',
    description: `Run it in the site folder. MACHINE is a name, address or id from \`muster get machines\`. The operator key signs for
that disk of that machine, until it reboots.`,
    positionals: [{ name: 'MACHINE' }],
    flags: {
      disk: { type: 'string', value: 'PATH', summary: 'the disk, if the machine lists several' },
      yes: { type: 'boolean', short: 'y', summary: 'do not ask' },
      ...signingFlags,
    },
    examples: [
      'muster install confirm node-3f2a',
      'muster install confirm node-3f2a --disk /dev/nvme0n1 --yes',
    ],
    run: async (invocation) => {
      const { confirmInstall } = await import('../machines/confirm.ts')
      await confirmInstall(invocation, await machineWatchOf(invocation))
    },
  },
  {
    path: ['machine', 'announce'],
    hidden: true,
    summary: "Show this live system's installation to the operator's computer",
    description: 'Run by systemd on the install media.',
    flags: rootFlag,
    examples: ['muster machine announce'],
    run: async (invocation) => {
      const { runAnnounce } = await import('../../agent/announce.ts')
      if (!(await runAnnounce(rootOf(invocation), invocation.signal)))
        invocation.terminal.stderr.write('The configuration has no token with an operator key.\n')
    },
  },
]

export async function machineWatchOf(invocation: Invocation): Promise<MachineWatch> {
  const site = folderOf(invocation)
  const { MachineWatch } = await import('../../client/connect/machines.ts')
  return new MachineWatch(await openSiteSocket(invocation, site))
}
