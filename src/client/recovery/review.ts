import type { RecoveryNode, RecoveryResource } from '../../api/resources.ts'
import { trustOf } from '../../core/model/trust.ts'
import { formatAge } from '../../core/status/phrases.ts'
import type { OpenedBackup } from '../backups.ts'
import { namedNode, printable } from '../review.ts'
import type { Session } from '../session.ts'
import type { SigningReview } from '../types.ts'
import { readVolumes, volumeNames } from '../volumes.ts'
import { describeRevocations, type Revocations } from './revocations.ts'
import { absentNodes, isHere, namesOf } from './site.ts'

/** What a command is going to do. */
export interface Intent {
  readonly action: SigningReview['action']
  readonly first: RecoveryNode
  /** `running`: etcd is left alone. */
  readonly source: 'running' | 'database' | OpenedBackup
  readonly newKeys: boolean
  readonly revocations: Revocations
}

/** Has the operator confirm everything that the request takes from the node. Throws ERR_NOT_CONFIRMED. */
export async function review(
  session: Session,
  site: RecoveryResource,
  intent: Intent,
  more: Parameters<typeof reviewText>[0] = [],
): Promise<void> {
  const { action, first, source, newKeys, revocations } = intent
  const absent = absentNodes(site).filter(({ nodeId }) => !site.banned.includes(nodeId))
  const addresses = [...revocations.bans.values()].flat()
  const isRepeated =
    typeof source !== 'string' && site.phase === 'active' && site.request?.backup === source.id
  const lines: readonly (readonly [string, string] | false)[] = [
    [
      'Cluster',
      `${site.clusterId.slice(0, 8)}, with ${namesOf(site.items.filter((node) => isHere(site, node)))}`,
    ],
    ...describeRevocations(site, revocations),
    typeof source !== 'string' && describeOtherKeys(site, trustOf(source.plan.body).operators),
    absent.length > 0 && [
      'Unreachable',
      `${namesOf(absent)}. They rejoin if they return${newKeys ? ', and get the new keys: ban any that was stolen' : ''}.`,
    ],
    absent.length > 0 &&
      source !== 'running' && [
        'Their pods',
        'They start elsewhere, also those of StatefulSets. Power off any of these nodes that can still write to shared storage.',
      ],
    ...describeSource(site, intent),
    ...(await describeVolumes(session, site, intent)),
    ...more,
    ...(source === 'running' ? [] : await describeApps(session)),
    isRepeated && ['Again', 'The last restore used this backup too. It has finished, and this repeats it.'],
    newKeys && [
      'New keys',
      'CAs, passwords, and the keys of service accounts and Secrets. Every kubeconfig stops working.',
    ],
    source !== 'running' && [
      'Outage',
      `The API is down until ${first.name} has restored etcd. Then all pods restart. Volumes on these nodes keep their data.`,
    ],
    site.hasPendingChanges && [
      'Dropped',
      "Pending requests, except bans and this key's changes of access. Repeat them afterwards.",
    ],
  ]
  const text = reviewText(lines)
  const nodes = [first, ...absent].map(({ name, nodeId }) => namedNode(name, nodeId))
  await session.confirm({ action, nodes, addresses, settings: {}, text })
}

/** The lines that apply, in two columns. */
export function reviewText(lines: readonly (readonly [string, string] | false)[]): string {
  return lines
    .flatMap((line) => (line === false ? [] : `${`${line[0]}:`.padEnd(13)}${printable(line[1])}\n`))
    .join('')
}

/** Names the operator keys of a backup or of another side that this cluster has never had. */
export function describeOtherKeys(
  { operators, revoked }: RecoveryResource,
  theirs: readonly string[],
): readonly [string, string] | false {
  const keys = theirs.filter((key) => !operators.includes(key) && revoked?.keys.includes(key) !== true)
  return (
    keys.length > 0 && [
      'Left out',
      `Operator keys ${keys.join(', ')}. If you still trust one, run \`muster operator add\`.`,
    ]
  )
}

async function describeApps(session: Session): Promise<readonly [string, string][]> {
  const { conditions } = await session.call('GET /v1/status').catch(() => ({ conditions: [] }))
  const text =
    'They run the versions that the restored data names, on their volumes as these are. An older version may not read newer data.'
  return conditions.some(({ type }) => type === 'ApplicationsCurrent') ? [['Apps', text]] : []
}

async function describeVolumes(
  session: Session,
  site: RecoveryResource,
  { source, action }: Intent,
): Promise<readonly (readonly [string, string] | false)[]> {
  const list = await readVolumes(session)
  const here = site.items.filter((node) => isHere(site, node)).map(({ name }) => name)
  const stranded = volumeNames(list, ({ node }) => !here.includes(node))
  const backup = typeof source === 'string' ? undefined : source.manifest
  const isForeign = backup !== undefined && backup.clusterId !== site.clusterId
  const orphaned = volumeNames(
    list,
    ({ createdAt }) => isForeign || createdAt >= (backup?.takenAt ?? Infinity),
  )
  const areRestored = list?.hasBackups === true && action !== 'rekey'
  return [
    stranded !== '' && [
      'Stranded',
      `Volumes of absent nodes: ${stranded}. ${areRestored ? 'Those of lost nodes then come back from their backups.' : 'Their pods cannot run elsewhere.'}`,
    ],
    orphaned !== '' && [
      'Orphaned',
      isForeign
        ? `Volumes that the backup does not know: ${orphaned}. Their data stays on disk, unused.`
        : `Volumes that were created or moved after the backup: ${orphaned}. The data of the new ones stays on disk, unused.`,
    ],
    isForeign && [
      'Volumes',
      areRestored
        ? 'They then come back from their backups, off-site or beside the file.'
        : "The backup's local volumes have no data here. `muster get volumes` lists them afterwards.",
    ],
  ]
}

function describeSource(
  site: RecoveryResource,
  { first, source }: Intent,
): readonly (readonly [string, string])[] {
  const when = (seconds: number): string =>
    `${new Date(seconds * 1_000).toISOString().replace(/\.\d+/, '')} (${formatAge(Math.max(0, Date.now() - seconds * 1_000))} ago)`
  if (source === 'running')
    return [['Source', 'None: etcd has its quorum and keeps running. Only the voters are replaced.']]
  if (source !== 'database') {
    const { clusterId, revision, takenAt, isPinned } = source.manifest
    const own = isPinned
      ? `Every change that is not in that database, which was put aside at ${when(takenAt)}`
      : `Every change since ${when(takenAt)}`
    const lost =
      clusterId === site.clusterId
        ? own
        : `All objects of this cluster: the backup is from another one, saved at ${when(takenAt)}`
    return [
      [
        'Source',
        `Backup ${source.id.slice(0, 12)} of cluster ${clusterId.slice(0, 8)}, ${isPinned ? 'pinned' : `revision ${revision}`}, restored on ${first.name}`,
      ],
      ['Lost', `${lost}. Servers keep their present database as an encrypted backup.`],
    ]
  }
  const { name, database } = first
  if (database === null)
    return [
      ['Source', `The running database of ${name}`],
      ['Lost', 'At most the writes of the last second before it stops.'],
    ]
  return [
    ['Source', `The database of ${name}, revision ${database.revision}`],
    [
      'Lost',
      // etcd also writes to its file when it starts without a quorum.
      `Whatever the other servers wrote after ${when(database.writtenAt)}. If ${name} was off or cut off before that, also what they wrote meanwhile.`,
    ],
  ]
}
