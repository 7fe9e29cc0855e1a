import type { OutdatedVolumes, VolumeIntent } from '../../api/volume-resources.ts'
import { hasCode, messageOf } from '../../errors/index.ts'
import type { Session } from '../session.ts'
import { dateText, request, submit } from '../volume-data.ts'
import { readVolumes } from '../volumes.ts'
import { refused } from './site.ts'

// Keeps the pods of a restored etcd from starting on data that has been replaced since.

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
