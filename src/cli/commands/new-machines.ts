import type { HardwareItem } from '../../api/machine-resources.ts'
import type { ListedMachine } from '../machines/text.ts'
import { apiVersion } from '../../api/resources.ts'
import type { MachineWatch } from '../../client/connect/machines.ts'
import { MusterError } from '../../errors/index.ts'
import { formatTable } from '../../terminal/table.ts'
import { clientOf, rootOf } from '../agent-access.ts'
import { agentFlags, type Command, type Invocation, outputFlag, rootFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { isForSite, openSiteSocket } from '../site-access.ts'
import { folderOf } from '../site-defaults.ts'

const hardwareMs = 15_000

/** Commands about machines that may not be nodes yet. */
export const newMachineCommands: readonly Command[] = [
  {
    path: ['get', 'machines'],
    subject: 'agent',
    summary: "List the site's machines with their hardware, including those that are still installing",
    description: `In the site folder, it searches the local network and the relays. Elsewhere, it lists only the nodes. RULES are those
under \`machines:\` that match; \`-o wide\` shows all that they can match.`,
    flags: { ...outputFlag, ...signingFlags, ...agentFlags },
    examples: ['muster get machines', 'muster get machines -o wide'],
    run: async (invocation) => {
      const { machineColumns } = await import('../machines/text.ts')
      const items = await listMachines(invocation)
      const resource = { apiVersion, kind: 'MachineList', items } as const
      await printResource(invocation.terminal, formatOf(invocation), resource, (view) =>
        formatTable(machineColumns(items), items, view),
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

async function listMachines(invocation: Invocation): Promise<readonly ListedMachine[]> {
  const nodes = async (signal: AbortSignal): Promise<readonly HardwareItem[]> =>
    (await (await clientOf(invocation)).machines({ signal })).items
  if (invocation.host !== undefined || !isForSite(invocation))
    return (await nodes(invocation.signal)).map((node) => ({ id: node.nodeId, name: node.name, node }))
  const { items, tried } = await (await machineWatchOf(invocation)).search(invocation.signal)
  if (items.length === 0) throw new MusterError('ERR_SITE_NOT_FOUND', { path: 'the site', detail: tried })
  // The list matters most while a site is new or broken, when no node may be able to tell.
  const hasNodes = items.some(({ state }) => state === 'ready' || state === 'joining')
  const signal = AbortSignal.any([invocation.signal, AbortSignal.timeout(hardwareMs)])
  const known = hasNodes ? await nodes(signal).catch(() => []) : []
  return items.map((item) => {
    const node = known.find(({ nodeId }) => nodeId === item.id)
    return { ...item, ...(node && { node }) }
  })
}

export async function machineWatchOf(invocation: Invocation): Promise<MachineWatch> {
  const site = folderOf(invocation)
  const { MachineWatch } = await import('../../client/connect/machines.ts')
  return new MachineWatch(await openSiteSocket(invocation, site))
}
