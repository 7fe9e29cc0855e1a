import { existsSync } from 'node:fs'
import type { BackupItem, BackupList, BackupReport } from '../../api/resources.ts'
import { shortId } from '../../core/model/ids.ts'
import { membersMax } from '../../core/model/limits.ts'
import { bytesText } from '../../core/status/phrases.ts'
import { type Column, formatTable } from '../../terminal/table.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { didYouMean, usage, wholeNumber } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { backupKeyFlags, signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'

const volumesNote =
  'The data of volumes is not in this file, but in the directory `volumes` beside it, if there is one.'

const create: Command = {
  path: ['backup', 'create'],
  subject: 'agent',
  summary: 'Take a backup of the cluster and its volumes, and save it on this computer',
  description: `The file has the etcd snapshot, the credentials of k3s, the plan and the site's configuration, encrypted to the
operator keys. The encrypted backups of the volumes go to the directory \`volumes\` beside it, which later runs only bring
up to date. Any node can be asked. With --host, both are written on this computer. The cluster also takes backups
automatically: --id saves one of those, with the last backups of the volumes, and works without quorum.
\`muster backup FILE\` does the same, so without FILE the file is named \`create\`.`,
  positionals: [{ name: 'FILE', optional: true }],
  flags: {
    id: {
      type: 'string',
      value: 'ID',
      summary: 'save this backup from `muster backup list` instead of a new one',
    },
    'no-volumes': { type: 'boolean', summary: 'do not save the backups of volumes' },
    force: { type: 'boolean', summary: 'replace FILE if it exists' },
    ...agentFlags,
  },
  examples: ['muster backup create site.age', 'muster backup create site.age --id 3f9a1c07be52'],
  run: save,
}

export const backupCommands: readonly Command[] = [
  create,
  // Not an alias, because only this form requires FILE.
  {
    ...create,
    path: ['backup'],
    isUnlisted: true,
    summary: 'Short for `muster backup create`',
    description: 'The other subcommands are `list`, `verify`, `config` and `identity`.',
    positionals: [{ name: 'FILE' }],
  },
  {
    path: ['backup', 'list'],
    subject: 'agent',
    summary: 'List the backups on all reachable nodes',
    description: `The newest comes first. A pinned backup is the database of a server that was put aside by a restore or a recovery.`,
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster backup list', 'muster backup list -o json'],
    run: list,
  },
  {
    path: ['backup', 'verify'],
    subject: 'agent',
    summary: 'Decrypt a backup file and verify all of it',
    description: 'It needs no cluster, and writes nothing to disk.',
    positionals: [{ name: 'FILE' }],
    flags: { ...signingFlags, ...outputFlag },
    examples: ['muster backup verify site.age'],
    run: verify,
  },
  {
    path: ['backup', 'config'],
    subject: 'agent',
    summary: "Print the site's configuration from a backup file, to boot new machines with",
    description: `The output contains the token of the backup's day, which then names your key. With --backup-key, it also gets a new
secret. It needs no cluster.`,
    positionals: [{ name: 'FILE' }],
    flags: {
      machines: {
        type: 'string',
        value: 'N',
        summary: 'bootstrap with this many machines instead of as many as before',
      },
      ...backupKeyFlags,
      ...signingFlags,
    },
    examples: [
      'muster backup config site.age',
      'muster backup config site.age --operator-key muster-operator.key > site.yaml',
    ],
    run: async (invocation) => {
      requireKey(invocation)
      const client = await clientOf(invocation)
      const count = invocation.flags.text('machines')
      const machines = count === undefined ? undefined : wholeNumber('machines', count, 1, membersMax)
      invocation.terminal.stdout.write(
        await client.backupConfig(invocation.words[0] ?? '', {
          ...optionsOf(invocation),
          machines,
          backupKey: invocation.flags.text('backup-key'),
        }),
      )
    },
  },
  {
    path: ['backup', 'identity'],
    subject: 'agent',
    summary: 'Print the operator key as an identity for the age tool',
    description:
      'The output is a secret: it opens every backup that the operator key opens. It needs no cluster.',
    flags: signingFlags,
    examples: ['muster backup identity | age -d -i - site.age | zstd -d > content'],
    run: async (invocation) => {
      requireKey(invocation)
      const client = await clientOf(invocation)
      invocation.terminal.stdout.write(`${await client.backupIdentity(optionsOf(invocation))}\n`)
    },
  },
]

async function save(invocation: Invocation): Promise<void> {
  const { flags, terminal, words } = invocation
  const [path = 'create'] = words
  if (words.length === 0) terminal.stderr.write('warning: no FILE was given, so the file is ./create\n')
  // A mistyped subcommand would otherwise become a file.
  const suggestion = /^[a-z]+$/.test(path) ? didYouMean(path, ['list', 'verify', 'config', 'identity']) : ''
  if (suggestion !== '' || path === 'ls' || path === '-')
    throw usage(`\`${path}\` is not a subcommand. To save to a file of this name, write ./${path}`)
  if (existsSync(path) && !flags.isSet('force'))
    throw usage(`${path} exists: choose another name, or pass --force`)
  const client = await clientOf(invocation)
  const { id, revision, bytes, takenAt, isPinned } = await client.saveBackup(path, {
    ...optionsOf(invocation),
    id: flags.text('id'),
  })
  const facts = `${isPinned ? 'pinned' : `revision ${revision}`}, ${bytesText(bytes)}, taken ${dateText(takenAt)}`
  terminal.stdout.write(`Saved backup ${id.slice(0, 12)} to ${path} (${facts}).\n`)
  if (flags.isSet('no-volumes')) return
  const { volumesBeside } = await import('../../client/volume-copies.ts')
  const volumes = await client.saveVolumeBackups(path, {
    ...optionsOf(invocation),
    existing: flags.isSet('id'),
  })
  for (const volume of volumes)
    terminal.stdout.write(
      `Saved the volume ${volume.claim} to ${volumesBeside(path)} (${bytesText(volume.bytes)}, taken ${dateText(volume.takenAt)}).\n`,
    )
}

async function list(invocation: Invocation): Promise<void> {
  const client = await clientOf(invocation)
  const backups: BackupList = await client.backups(optionsOf(invocation))
  const format = formatOf(invocation)
  const isForPeople = format === 'table' || format === 'wide'
  const nodes = isForPeople ? (await client.nodes(optionsOf(invocation))).items : []
  const nameOf = (id: string): string => nodes.find(({ nodeId }) => nodeId === id)?.name || shortId(id)
  const isOneCluster = new Set(backups.items.map(({ clusterId }) => clusterId)).size === 1
  const columns: readonly Column<BackupItem>[] = [
    { title: 'ID', of: ({ id }) => id.slice(0, 12) },
    { title: 'TAKEN', of: ({ takenAt }) => dateText(takenAt) },
    { title: 'CLUSTER', of: ({ clusterId }) => clusterId.slice(0, 12), wide: isOneCluster },
    { title: 'EPOCH', of: ({ epoch }) => String(epoch) },
    { title: 'REVISION', of: ({ revision, isPinned }) => (isPinned ? 'pinned' : String(revision)) },
    { title: 'SIZE', of: ({ bytes }) => bytesText(bytes) },
    { title: 'K3S', of: ({ k3sVersion }) => k3sVersion, wide: true },
    { title: 'TAKEN BY', of: ({ signer }) => nameOf(signer), wide: true },
    { title: 'COPIES ON', of: ({ holders }) => holders.map(nameOf).toSorted().join(', ') },
  ]
  await printResource(invocation.terminal, format, backups, (view) =>
    backups.items.length === 0
      ? 'No reachable node has a backup.\n'
      : formatTable(columns, backups.items, view),
  )
}

async function verify(invocation: Invocation): Promise<void> {
  requireKey(invocation)
  const [path = ''] = invocation.words
  const client = await clientOf(invocation)
  const report = await client.verifyBackup(path, optionsOf(invocation))
  await printResource(invocation.terminal, formatOf(invocation), report, () => reportText(path, report))
}

function reportText(path: string, report: BackupReport): string {
  const content = `${bytesText(report.snapshotBytes)} of etcd, the credentials of k3s, the plan`
  const lines = [
    `${path} is a valid${report.isPinned ? ' pinned' : ''} backup.`,
    `ID:       ${report.id}`,
    `Cluster:  ${report.clusterId.slice(0, 12)}, epoch ${report.epoch}, revision ${report.revision || 'unknown'}`,
    `Taken:    ${dateText(report.takenAt)} by ${report.signerName}, k3s ${report.k3sVersion || 'unknown'}`,
    `Contents: ${content}${report.hasSiteConfig ? ", the site's configuration" : ''}`,
    volumesNote,
  ]
  return `${lines.join('\n').replaceAll(/[^\P{Cc}\n]/gu, '?')}\n`
}

function requireKey({ flags }: Invocation): void {
  if (!flags.isSet('operator-key'))
    throw usage('backups are encrypted: pass the operator key with --operator-key FILE')
}

function dateText(seconds: number): string {
  return new Date(seconds * 1_000).toISOString().replace('.000Z', 'Z')
}
