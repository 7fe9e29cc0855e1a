import type { Command } from './command.ts'
import { accessCommands } from './commands/access.ts'
import { aboutCommands } from './commands/about.ts'
import { agentCommand } from './commands/agent.ts'
import { alertCommands } from './commands/alerts.ts'
import { appCommands } from './commands/apps.ts'
import { backupCommands } from './commands/backup.ts'
import { machineCommands } from './commands/machine.ts'
import { configCommands } from './commands/config.ts'
import { configInitCommand } from './commands/config-init.ts'
import { connectCommands } from './commands/connect.ts'
import { dashboardCommand, labDashboardCommand } from './commands/dashboard.ts'
import { dataDiskCommands } from './commands/data-disks.ts'
import { fleetCommands } from './commands/fleet.ts'
import { forwarderCommand } from './commands/forwarder.ts'
import { getCommands } from './commands/get.ts'
import { healthCommand } from './commands/health.ts'
import { imageCommands } from './commands/image.ts'
import { diskCommands } from './commands/disks.ts'
import { initCommand } from './commands/init.ts'
import { isoCommand } from './commands/iso.ts'
import { keyCommands } from './commands/key.ts'
import { kubeconfigCommand } from './commands/kubeconfig.ts'
import { labHostCommands } from './commands/lab-hosts.ts'
import { labImageCommands } from './commands/lab-images.ts'
import { labRehearseCommand } from './commands/lab-rehearse.ts'
import { labCommands } from './commands/lab.ts'
import { netbootCommands } from './commands/netboot.ts'
import { netcheckCommand } from './commands/netcheck.ts'
import { newMachineCommands } from './commands/new-machines.ts'
import { nodeCommands } from './commands/nodes.ts'
import { observingCommands } from './commands/observing.ts'
import { recoveryCommands } from './commands/recovery.ts'
import { recoveryKeyCommand } from './commands/recovery-key.ts'
import { relayCommands } from './commands/relay.ts'
import { rolloutCommands } from './commands/rollout.ts'
import { siteCommands } from './commands/site.ts'
import { specCommands } from './commands/spec.ts'
import { statusCommands } from './commands/status.ts'
import { tokenCommands } from './commands/token.ts'
import { vmMachineCommands } from './commands/vm-machines.ts'
import { vmCommands } from './commands/vm.ts'
import { volumeCommands } from './commands/volume.ts'
import { waitCommand } from './commands/wait.ts'

/** Commands that belong together in the reference and the manual pages. */
export interface Section {
  readonly title: string
  readonly commands: readonly Command[]
}

/** Commands that muster's own units and processes call. */
const internal: ReadonlySet<string> = new Set([
  'machine apply',
  'machine reload',
  'machine setup-card',
  'machine write-release',
  'machine mount-disks',
  'machine serve-netboot',
  'machine fetch-config',
  'console',
  'lab boot',
  'vm switch',
])

function section(title: string, ...members: readonly Command[]): Section {
  const marked = members.map((command): Command =>
    internal.has(command.path.join(' ')) ? { ...command, hidden: true } : command,
  )
  return { title, commands: marked }
}

/** Every command, by topic. */
export const sections: readonly Section[] = [
  section(
    'Inspect the cluster',
    ...statusCommands,
    dashboardCommand,
    ...observingCommands,
    ...alertCommands,
    ...getCommands,
    netcheckCommand,
    waitCommand,
    kubeconfigCommand,
    ...connectCommands,
  ),
  section('Change the cluster', ...rolloutCommands, ...configCommands, ...specCommands),
  section('Run applications', ...appCommands),
  section('Manage a fleet', ...fleetCommands),
  section('Manage nodes and access', ...nodeCommands, ...accessCommands),
  section(
    'Back up and recover',
    ...backupCommands,
    ...volumeCommands,
    ...recoveryCommands,
    recoveryKeyCommand,
  ),
  section(
    'Set up a site',
    initCommand,
    isoCommand,
    ...siteCommands,
    configInitCommand,
    ...tokenCommands,
    ...keyCommands,
    ...imageCommands,
    ...newMachineCommands,
    ...netbootCommands,
    ...relayCommands,
  ),
  section(
    'Manage this machine',
    ...diskCommands,
    agentCommand,
    forwarderCommand,
    ...machineCommands,
    ...dataDiskCommands,
    healthCommand,
  ),
  section(
    'Run a lab on this computer',
    ...labCommands,
    labRehearseCommand,
    labDashboardCommand,
    ...labHostCommands,
    ...labImageCommands,
  ),
  section('Run a lab of virtual machines', ...vmCommands, ...vmMachineCommands),
  section('Other commands', ...aboutCommands),
]

export const commands: readonly Command[] = sections.flatMap((section) => section.commands)
