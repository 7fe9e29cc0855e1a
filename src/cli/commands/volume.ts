import type { VolumeBackup } from '../../api/volume-resources.ts'
import type { VolumeOptions } from '../../client/types.ts'
import { parseDuration } from '../../core/model/duration.ts'
import { bytesText } from '../../core/status/phrases.ts'
import { MusterError } from '../../errors/index.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { type Column, formatTable, type TableView } from '../../terminal/table.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { usage } from '../arguments.ts'
import { agentFlags, type Command, type Flag, type Invocation, outputFlag } from '../command.ts'
import { backupKeyFlags, signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { volumesText } from '../resources.ts'
import { acceptedOf, acceptLossFlag } from './volume-loss.ts'

export const credentialsFlag: Readonly<Record<string, Flag>> = {
  's3-credentials': {
    group: 'Reading backups',
    type: 'string',
    value: 'FILE',
    summary: 'read the off-site bucket with the AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in this file',
  },
}

const yes: Flag = { type: 'boolean', short: 'y', summary: 'do not ask for confirmation' }

const changeFlags: Readonly<Record<string, Flag>> = {
  to: { type: 'string', value: 'NODE', summary: 'the node that gets the volume' },
  'from-node': {
    group: 'Reading backups',
    type: 'string',
    value: 'ID',
    summary: "use this node's data, even if the cluster cannot confirm that it had the volume",
  },
  cancel: {
    type: 'boolean',
    summary: 'stop what the same command has started, and leave the volume as it was',
  },
  yes,
  ...credentialsFlag,
  ...backupKeyFlags,
  ...signingFlags,
  ...agentFlags,
}

/** Commands for the data of applications (docs/guides/volumes.md). */
export const volumeCommands: readonly Command[] = [
  {
    path: ['volume', 'list'],
    subject: 'agent',
    summary: 'List the local volumes with their last backup, or all backups of one claim',
    description: 'A claim is NAMESPACE/NAME, or NAME if that is unique. It needs no quorum.',
    positionals: [{ name: 'CLAIM', optional: true }],
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster volume list', 'muster volume list shop/db -o wide'],
    run: async (invocation) => {
      const { terminal, words } = invocation
      const client = await clientOf(invocation)
      if (words[0] !== undefined)
        return printBackups(invocation, (await client.volumeBackups(words[0], optionsOf(invocation))).items)
      const list = await client.volumes(optionsOf(invocation))
      await printResource(terminal, formatOf(invocation), list, (view) => volumesText(list, view))
      const others = await client.otherStorage(optionsOf(invocation)).catch(() => undefined)
      for (const { kind, namespace, name } of others?.items ?? [])
        terminal.stderr.write(
          `warning: muster does not back up the ${kind} ${JSON.stringify(name)} in the namespace ${namespace}. Use a local-path claim, or save it with another tool.\n`,
        )
    },
  },
  {
    path: ['volume', 'backup'],
    subject: 'agent',
    summary: 'Back up volumes now, and wait for the copies',
    description:
      'Without a claim, it takes all. The pods are paused briefly, and all volumes of a pod are saved together.\nIt fails if no copy leaves the node, unless the site has no other node and no off-site target.',
    positionals: [{ name: 'CLAIM', optional: true, rest: true }],
    flags: {
      namespace: { type: 'string', short: 'n', value: 'NAME', summary: 'only the volumes of this namespace' },
      ...outputFlag,
      ...agentFlags,
    },
    examples: ['muster volume backup', 'muster volume backup shop/db'],
    run: async (invocation) => {
      const { flags, terminal, words: claims } = invocation
      const client = await clientOf(invocation)
      const taken = await client.backUpVolumes(
        { claims, namespace: flags.text('namespace') },
        optionsOf(invocation),
      )
      await printBackups(invocation, taken)
      const { items, isAlone } = await client.volumes(optionsOf(invocation))
      for (const { claim, problem, remedy } of items)
        if (problem && taken.some((one) => one.claim === claim))
          terminal.stderr.write(`warning: ${claim}: ${problem}. ${remedy}\n`)
      const alone = taken.find(
        ({ volume, node, places }) =>
          places.every((place) => place === node || place.endsWith('(damaged)')) &&
          !items.some(({ name, protection }) => name === volume && protection === 'local'),
      )
      if (alone && !isAlone)
        throw new MusterError('ERR_VOLUME', {
          detail: `the backup of ${alone.claim} is only on ${alone.node}, which also has the volume`,
          remedy:
            'Another node or the off-site target must be reachable, and have room. The node keeps trying.',
        })
    },
  },
  {
    path: ['volume', 'verify'],
    subject: 'agent',
    summary: 'Read the off-site copies of volumes, and repair them',
    description: `Without a claim, it takes all. The node of each volume downloads its current off-site copy, checks every file, and
uploads those again that are missing or damaged. It fails unless all copies are intact afterwards.`,
    positionals: [{ name: 'CLAIM', optional: true, rest: true }],
    flags: { ...credentialsFlag, ...agentFlags },
    everyday: ['s3-credentials'],
    examples: ['muster volume verify', 'muster volume verify shop/db --s3-credentials reader.env'],
    run: async (invocation) => {
      const which = { claims: invocation.words, credentials: credentialsOf(invocation) }
      const checks = await (await clientOf(invocation)).verifyVolumes(which, optionsOf(invocation))
      const lines = checks.map(
        ({ claim, place, files, repaired }) =>
          `${claim}: all ${files} files in the ${place === 's3' ? 'bucket' : 'off-site directory'} are intact${repaired > 0 ? `, after repairing ${repaired}` : ''}.\n`,
      )
      invocation.terminal.stdout.write(lines.join('') || 'No volume is backed up.\n')
    },
  },
  {
    path: ['volume', 'restore'],
    subject: 'agent',
    summary: 'Restore a volume from a backup: in place, to a new claim, or to this computer',
    description: `In place, its pods restart, and the data that it replaces is set aside until \`muster volume discard\`. A claim that was
deleted is created again. If the command is interrupted, the restore goes on.`,
    positionals: [{ name: 'CLAIM', rest: true }],
    flags: {
      at: {
        type: 'string',
        value: 'TIME',
        summary: 'the last backup up to a time such as 2027-03-01T14:00Z, or an age such as 3h',
      },
      'from-volume': {
        group: 'Reading backups',
        type: 'string',
        value: 'NAME',
        summary: 'the PersistentVolume whose backups to use, if the claim has had several',
      },
      'to-claim': { type: 'string', value: 'NAME', summary: 'create this claim, and leave the volume alone' },
      'to-dir': {
        type: 'string',
        value: 'DIR',
        summary: 'create this directory on this computer, which needs restic',
      },
      ...changeFlags,
    },
    examples: ['muster volume restore shop/db --at 3h', 'muster volume restore shop/db --to-dir out/db'],
    run: async (invocation) => {
      const { flags, words, terminal } = invocation
      const directory = flags.text('to-dir')
      if (
        words.length > 1 &&
        (directory !== undefined || flags.isSet('to-claim') || flags.isSet('from-volume'))
      )
        throw usage('--to-dir, --to-claim and --from-volume take one claim')
      if (directory === undefined) return change(invocation, 'restoreVolumes')
      const other = ['to', 'to-claim', 'from-node', 'cancel', 's3-credentials'].find((name) =>
        flags.isSet(name),
      )
      if (other !== undefined) throw usage(`--to-dir cannot be combined with --${other}`)
      const { dateText } = await import('../../client/volume-data.ts')
      const { claim, takenAt } = await (
        await clientOf(invocation)
      ).saveVolume(words[0] ?? '', directory, volumeOptionsOf(invocation))
      terminal.stdout.write(`Saved ${claim} as of ${dateText(takenAt)} to ${directory}.\n`)
    },
  },
  {
    path: ['volume', 'move'],
    subject: 'agent',
    summary: 'Move a volume and its pods to another node',
    description: `From a running node, nothing is lost, and the pods are down only while the last changes are copied. From a dead one,
it shows the age of the last backup, and asks. All volumes of a pod move together. If the command is interrupted, the
move goes on.`,
    positionals: [{ name: 'CLAIM', rest: true }],
    flags: changeFlags,
    examples: ['muster volume move shop/db --to edge-2'],
    run: (invocation) => change(invocation, 'moveVolumes'),
  },
  {
    path: ['volume', 'discard'],
    subject: 'agent',
    summary: 'Delete the data of a claim that a move or a restore has set aside',
    description:
      'It is refused unless the data that replaced it is protected and on a reachable node, or --accept-loss names the claim.',
    positionals: [{ name: 'CLAIM' }],
    flags: {
      node: { type: 'string', value: 'NODE', summary: 'only on this node' },
      ...acceptLossFlag,
      yes,
      ...signingFlags,
      ...agentFlags,
    },
    examples: ['muster volume discard shop/db'],
    run: async (invocation) => {
      const { words, flags, terminal } = invocation
      const deleted = await (
        await clientOf(invocation)
      ).discardVolume(words[0] ?? '', {
        ...optionsOf(invocation),
        node: flags.text('node'),
        acceptLoss: acceptedOf(invocation),
      })
      terminal.stdout.write(
        deleted.map(({ path, node }) => `Deleted ${path} on ${node}.\n`).join('') ||
          'No reachable node has set any of it aside.\n',
      )
    },
  },
]

/** Reads an environment file, or AWS's credentials file with one profile. Throws ERR_USAGE. */
export function credentialsOf({ flags }: Invocation): VolumeOptions['credentials'] {
  const path = flags.text('s3-credentials')
  if (path === undefined) return undefined
  const text = readSavedText(path)
  const valueOf = (name: string): string => {
    const found = [...text.matchAll(new RegExp(`^\\s*(?:export +)?${name} *= *["']?([^\\s"']+)`, 'gim'))]
    if (found.length !== 1) throw usage(`${path} must have exactly one line ${name}=VALUE`)
    return found[0]![1]!
  }
  const isTemporary = /^\s*(?:export +)?AWS_SESSION_TOKEN *= *["']?[^\s"']/im.test(text)
  return {
    accessKeyId: valueOf('AWS_ACCESS_KEY_ID'),
    secretAccessKey: valueOf('AWS_SECRET_ACCESS_KEY'),
    ...(isTemporary && { sessionToken: valueOf('AWS_SESSION_TOKEN') }),
  }
}

async function change(invocation: Invocation, method: 'moveVolumes' | 'restoreVolumes'): Promise<void> {
  const options = volumeOptionsOf(invocation)
  const { resultText } = await import('../../client/volume-data.ts')
  const result = await (await clientOf(invocation))[method](invocation.words, options)
  invocation.terminal.stdout.write(
    `${options.cancel ? 'Cancelled. The volume is as it was.' : resultText(result)}\n`,
  )
  if (options.cancel || options.newClaim !== undefined) return
  for (const namespace of new Set(result.changes.map(({ claim }) => claim.split('/')[0])))
    invocation.terminal.stderr.write(
      `Its pods may still be starting: see \`kubectl -n ${namespace} get pods\`.\n`,
    )
}

function volumeOptionsOf(invocation: Invocation): VolumeOptions {
  const { flags } = invocation
  const at = flags.text('at')
  return {
    ...optionsOf(invocation),
    to: flags.text('to'),
    at: at === undefined ? undefined : timeOf(at),
    fromVolume: flags.text('from-volume'),
    fromNode: flags.text('from-node'),
    newClaim: flags.text('to-claim'),
    cancel: flags.isSet('cancel'),
    backupKey: flags.text('backup-key'),
    credentials: credentialsOf(invocation),
  }
}

/** Without a zone, it is this computer's time. */
function timeOf(text: string): Date {
  const ageMs = parseDuration(text)
  if (ageMs !== undefined) return new Date(Math.max(0, Date.now() - ageMs))
  const date = new Date(/^\d{4}-\d\d-\d\d[T ]\d\d:\d\d/.test(text) ? text.replace(' ', 'T') : Number.NaN)
  if (Number.isNaN(date.getTime()))
    throw usage('--at takes a time such as 2027-03-01T14:00Z, or an age such as 30m, 3h or 2d')
  return date
}

async function printBackups(invocation: Invocation, items: readonly VolumeBackup[]): Promise<void> {
  const [{ apiVersion }, { ageText, dateText }] = await Promise.all([
    import('../../api/resources.ts'),
    import('../../client/volume-data.ts'),
  ])
  const columns: readonly Column<VolumeBackup>[] = [
    { title: 'CLAIM', of: ({ claim }) => claim },
    { title: 'TAKEN', of: ({ takenAt }) => dateText(takenAt) },
    { title: 'AGE', of: ({ takenAt }) => ageText(takenAt) },
    { title: 'SIZE', of: ({ bytes }) => bytesText(bytes) },
    { title: 'TAKEN BY', of: ({ node }) => node, wide: true },
    { title: 'VOLUME', of: ({ volume }) => volume, wide: true },
    { title: 'REPOSITORY', of: ({ repository }) => repository, wide: true },
    { title: 'SNAPSHOT', of: ({ snapshot }) => snapshot.slice(0, 8), wide: true },
    { title: 'COPIES ON', of: ({ places }) => places.join(', ') },
  ]
  const list = { apiVersion, kind: 'VolumeBackupList', items } as const
  const text = (view: TableView): string =>
    items.length === 0 ? 'No backups.\n' : formatTable(columns, items, view)
  await printResource(invocation.terminal, formatOf(invocation), list, text)
}
