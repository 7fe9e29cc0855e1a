import type { RecoveryResource } from '../../api/resources.ts'
import type { VolumeItem } from '../../api/site-resources.ts'
import type { OutdatedVolumes, VolumeIntent } from '../../api/volume-resources.ts'
import { hasCode, messageOf } from '../../errors/index.ts'
import type { Session } from '../session.ts'
import { changeVolumes, dateText, request, resultText, submit } from '../volume-data.ts'
import { readVolumes } from '../volumes.ts'
import { refused } from './site.ts'

// Keeps the pods of a restored etcd from starting on data that has been replaced since. Each node checks its own directories
// before it starts k3s. The command also checks them against a bucket, which the nodes may be unable to read.

/** How long the nodes of a dropped side may take to get into the plan. */
const joinMs = 60_000

export const noneOutdated: OutdatedVolumes = { items: [], fault: '' }

/** A check that fails must not stand in the way of a recovery, so the review only reports it. */
export async function findOutdated(
  session: Session,
  { credentials }: Pick<VolumeIntent, 'credentials'>,
): Promise<OutdatedVolumes> {
  if ((await readVolumes(session))?.hasBackups !== true) return noneOutdated
  return request(session, 'POST /v1/volumes/outdated', { credentials }).catch((error: unknown) => {
    session.signal.throwIfAborted()
    return { items: [], fault: messageOf(error) }
  })
}

/** Lines of the review. */
export function describeOutdated({
  items,
  fault,
}: OutdatedVolumes): readonly (readonly [string, string] | false)[] {
  return [
    ...items.map(({ claim, node, path, backup }) => {
      const later = backup ? `, which ${backup.node} saved off-site at ${dateText(backup.takenAt)}` : ''
      return [
        'Outdated',
        `${claim} has later data${later}. So ${node} sets ${path} aside, and the pods wait.`,
      ] as const
    }),
    fault !== '' && [
      'Unchecked',
      `A volume that has moved may have later data off-site than its pods start with (see --s3-credentials): ${fault}`,
    ],
  ]
}

/** Only after the review. */
export async function withdrawOutdated(
  session: Session,
  history: string,
  { items }: OutdatedVolumes,
): Promise<void> {
  for (const { claim, node, nodeId, path } of items)
    await submit(session, { kind: 'withdraw', nodeId, path, history }).catch((error: unknown) => {
      session.signal.throwIfAborted()
      if (!hasCode(error, 'ERR_VOLUME')) throw error
      throw refused(
        `${node} could not set aside the outdated data of ${claim}: ${messageOf(error)}`,
        `Retry, or move ${path} to another directory on that node.`,
      )
    })
}

/** After a command that brings no volume back. */
export async function warnOfOutdated(session: Session): Promise<void> {
  for (const { claim, state } of (await readVolumes(session))?.items ?? [])
    if (state === 'outdated')
      session.warn(
        'volumes-stranded',
        `the volume ${claim} has later data than etcd names, so its pods wait: run \`muster volume move ${claim}\`, or see \`muster why\``,
      )
}

/** The volumes that pods can use on this side of a split site. Only a directory that its node has reported has `isFilling`. */
export async function volumesInUse(session: Session): Promise<readonly VolumeItem[]> {
  const { items = [] } = (await readVolumes(session)) ?? {}
  return items.filter(
    ({ state, isFilling }) => (state === 'available' || state === 'outdated') && isFilling !== undefined,
  )
}

/** The dropped side may have restored these volumes too. Their data here gets a generation above that, and so stays current. */
export async function keepVolumes(
  session: Session,
  volumes: readonly VolumeItem[],
  dropped: readonly string[],
): Promise<void> {
  if (volumes.length === 0) return
  const hasJoined = ({ items }: RecoveryResource): boolean =>
    items.every(({ nodeId, isReachable, role }) => !dropped.includes(nodeId) || !isReachable || role !== '')
  const { items } = await session.poll(() => session.call('GET /v1/recovery'), hasJoined, joinMs)
  for (const { claim, node } of volumes) {
    const fromNode = items.find(({ name, role }) => name === node && role !== '')?.nodeId
    try {
      const result = await changeVolumes(session, 'move', [claim], { to: node, fromNode })
      if (result.node !== '') session.emit({ type: 'recovering', message: resultText(result) })
    } catch (error) {
      session.signal.throwIfAborted()
      session.warn(
        'volumes-stranded',
        `the other side's data of ${claim} may count as later. To keep this side's, run \`muster volume move ${claim} --to ${node} --from-node ${fromNode}\`. ${messageOf(error)}`,
      )
    }
  }
}
