import type { MusterClient } from '../../client/client.ts'
import type { RecoveryResult, WaitOptions } from '../../client/types.ts'
import type { ExitCode } from '../../errors/index.ts'
import { clientOf } from '../agent-access.ts'
import { timeoutMsOf, usage } from '../arguments.ts'
import { agentFlags, type Command, type Flag, type Invocation, timeFlag } from '../command.ts'
import { printingNewToken } from '../new-token.ts'
import { backupKeyFlags, signingFlags } from '../operator-key.ts'
import { credentialsFlag, credentialsOf } from './volume.ts'

const lostFlag: Flag = {
  type: 'string',
  value: 'NODES',
  multiple: true,
  summary: 'the servers and voters that are permanently gone, separated by commas',
}

const commonFlags: Readonly<Record<string, Flag>> = {
  yes: { type: 'boolean', short: 'y', summary: 'do not ask for confirmation' },
  timeout: timeFlag('30m', 'how long to wait; the cluster goes on regardless'),
  ...signingFlags,
  ...agentFlags,
}

/** Commands for disasters (docs/guides/recovery.md). */
export const recoveryCommands: readonly Command[] = [
  {
    path: ['restore'],
    replacesCluster: true,
    removesKeys: true,
    subject: 'agent',
    summary: 'Restore the Kubernetes objects from a backup file, on new machines or in a running cluster',
    description: `On new machines, boot them first: they bootstrap an empty cluster, which the backup then replaces. The file is verified
and compared with the cluster before anything changes. The API is down during the restore, and all pods restart after
it. Volumes whose data is gone then come back from their own backups: on the nodes, off-site, or in the directory
\`volumes\` beside FILE.`,
    positionals: [{ name: 'FILE' }],
    flags: {
      lost: lostFlag,
      ...backupKeyFlags,
      ...credentialsFlag,
      rekey: { type: 'boolean', summary: 'also replace the CAs, passwords and keys that the backup holds' },
      ...commonFlags,
    },
    examples: ['muster restore site.age'],
    run: async (invocation) => {
      const options = {
        lost: lostOf(invocation),
        backupKey: invocation.flags.text('backup-key'),
        credentials: credentialsOf(invocation),
        releases: invocation.site?.path('output'),
        rekey: invocation.flags.isSet('rekey'),
      }
      const [path = ''] = invocation.words
      return report(
        invocation,
        await call(invocation, (client, wait) => client.restore(path, { ...wait, ...options })),
      )
    },
  },
  {
    path: ['recover'],
    subject: 'agent',
    summary: 'Bring the cluster back after a majority of its servers or voters is permanently lost',
    description: `Run it on any surviving node. It picks the newest database or backup that the survivors have, shows what would be lost,
and asks. A lost node that returns joins automatically. If the lost nodes were only cut off and kept serving, the two
sides stay separate until you run \`muster heal\`.`,
    flags: {
      lost: lostFlag,
      backup: {
        type: 'string',
        value: 'ID',
        summary: 'use this backup from `muster backup list`, not the newest data',
      },
      ...backupKeyFlags,
      ...credentialsFlag,
      database: { type: 'boolean', summary: "use a server's database, even if a backup is newer" },
      ...commonFlags,
    },
    examples: ['muster recover --lost edge-2,edge-3'],
    run: async (invocation) => {
      const options = {
        lost: lostOf(invocation),
        backup: invocation.flags.text('backup'),
        backupKey: invocation.flags.text('backup-key'),
        credentials: credentialsOf(invocation),
        database: invocation.flags.isSet('database'),
      }
      return report(
        invocation,
        await call(invocation, (client, wait) => client.recover({ ...wait, ...options })),
      )
    },
  },
  {
    path: ['rekey'],
    subject: 'agent',
    summary: 'Replace every key and password of the cluster, after a server was stolen',
    description: `Bans the named nodes, and replaces the network token, k3s' CAs and passwords, and the keys of service accounts and
Secrets. Prints the new token. The API is down meanwhile, all pods restart, and every kubeconfig stops working. The
thief has read your Secrets: change what is in them.`,
    positionals: [{ name: 'NODE', rest: true, optional: true }],
    flags: { lost: lostFlag, ...commonFlags },
    examples: ['muster rekey edge-3'],
    run: async (invocation) => {
      const { terminal, words } = invocation
      const options = { stolen: words, lost: lostOf(invocation) }
      report(invocation, await call(invocation, (client, wait) => client.rekey({ ...wait, ...options })))
      if (!invocation.site?.existing('pending'))
        terminal.stderr.write('Put the new token into the configuration and install media of new machines.\n')
      terminal.stderr.write(
        'Change the passwords and keys in your Secrets: `kubectl get secrets --all-namespaces` lists them.\n',
      )
    },
  },
  {
    path: ['heal'],
    replacesCluster: true,
    removesKeys: true,
    subject: 'agent',
    summary: 'Reunite a site that runs as two clusters: keep one, and have the nodes of the other join it',
    description: `Name each side by one of its nodes, and run the command on the side that you keep. In a site folder, the default is to
keep the folder's cluster and to drop the other. Kubernetes objects are not merged.
The servers of the dropped side keep their database as an encrypted backup, which \`muster backup list\` shows.`,
    flags: {
      keep: { type: 'string', value: 'NODE', summary: 'a node of the side to keep' },
      drop: { type: 'string', value: 'NODE', summary: 'a node of the side to give up' },
      ...commonFlags,
    },
    examples: ['muster heal --keep edge-1 --drop edge-2'],
    run: async (invocation) => {
      const [keep, drop] = [invocation.flags.text('keep'), invocation.flags.text('drop')]
      const kept = keep ?? invocation.site?.settings().cluster
      if (kept === undefined || (drop === undefined && invocation.site === undefined))
        throw usage('name both sides: --keep NODE --drop NODE')
      const { nodes } = await call(invocation, (client, wait) => client.heal({ ...wait, keep: kept, drop }))
      invocation.terminal.stderr.write(
        `The site is one cluster again. \`muster get nodes\` shows when k3s is ready on ${nodes.join(', ')}.\n`,
      )
    },
  },
]

/** Each of these commands waits, and may replace the token. */
async function call<T>(
  invocation: Invocation,
  run: (client: MusterClient, wait: WaitOptions) => Promise<T>,
): Promise<T> {
  const timeoutMs = timeoutMsOf(invocation.flags)
  const client = await clientOf(invocation)
  return printingNewToken(invocation, (options) => run(client, { ...options, timeoutMs }))
}

function lostOf({ flags }: Invocation): readonly string[] {
  return flags
    .texts('lost')
    .flatMap((names) => names.split(',').map((name) => name.trim()))
    .filter(Boolean)
}

function report({ terminal }: Invocation, { first, newKeys, lacksVolumes }: RecoveryResult): ExitCode {
  terminal.stderr.write(
    `The Kubernetes API is ready on ${first}. \`muster get nodes\` shows the others as they rejoin.\n`,
  )
  if (newKeys)
    terminal.stderr.write(
      'The old keys are no longer accepted. Get a new kubeconfig with `muster kubeconfig`, and --merge if you had merged it.\n',
    )
  if (!lacksVolumes) return 0
  terminal.stderr.write(
    'Pending: not every volume has its data back. `muster volume list` shows which pods still wait.\n',
  )
  return 3
}
