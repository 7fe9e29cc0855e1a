import type { VolumeItem, VolumeList } from '../api/site-resources.ts'
import { formatAge } from '../core/status/phrases.ts'
import { printable } from './review.ts'
import type { Session } from './session.ts'

// Commands name the volumes that they strand. That never stops one, even if the list cannot be read.

/** Warns of the volumes on these nodes. */
export async function warnOfStranding(session: Session, nodes: readonly string[]): Promise<void> {
  const list = await readVolumes(session)
  if (list) warnOf(session, list, nodes)
}

/**
 * Warns of the volumes that the client's node cannot move. The returned function warns of the others, by the agent's
 * report. Without one, none counts as moved.
 */
export async function warnOfLeaving(
  session: Session,
  isDrained: boolean,
): Promise<(stranded: readonly string[] | 'pending' | undefined) => void> {
  const list = await readVolumes(session)
  const name = list && (await session.call('GET /v1/status')).assignment?.name
  const mayMove = ({ node, protection = 'unsupported' }: VolumeItem): boolean =>
    isDrained && node === name && protection !== 'unsupported'
  if (list) warnOf(session, { ...list, items: list.items.filter((item) => !mayMove(item)) }, [name])
  return (stranded) => {
    if (typeof stranded === 'object')
      return stranded.forEach((warning) => session.warn('volumes-stranded', printable(warning)))
    if (!list?.items.some(mayMove)) return
    if (stranded === undefined) return warnOf(session, { ...list, items: list.items.filter(mayMove) }, [name])
    session.warn(
      'volumes-stranded',
      `this strands local volumes if their move fails: ${volumeNames(list, mayMove)}. Check \`muster volume list\`.`,
    )
  }
}

function warnOf(session: Session, list: VolumeList, names: readonly (string | undefined)[]): void {
  for (const item of list.items) {
    const { claim, node, backup } = item
    if (backup === undefined) continue
    const others = backup.places.filter((place) => !names.includes(place))
    if (names.includes(node))
      session.warn(
        'volumes-stranded',
        printable(`this strands the volume ${claim}${backupNote(item)}. See \`muster volume move\`.`),
      )
    else if (others.length === 0)
      session.warn('volumes-stranded', printable(`no other node has the last backup of ${claim}`))
  }
  const text = volumeNames(list, (item) => names.includes(item.node) && !item.backup)
  if (text !== '')
    session.warn(
      'volumes-stranded',
      `this strands local volumes, whose data is neither moved nor backed up: ${text}`,
    )
  else if (list.source === 'none' && names.some(Boolean))
    session.warn(
      'volumes-unknown',
      'this node has no list of volumes yet, so it cannot tell whether any are stranded',
    )
}

function backupNote({ backup }: VolumeItem): string {
  if (backup === undefined) return ''
  const age = formatAge(Math.max(0, Date.now() - backup.takenAt * 1_000))
  return `; its last backup is ${age} old, on ${backup.places.join(', ')}`
}

export function readVolumes(session: Session): Promise<VolumeList | undefined> {
  return session.call('GET /v1/volumes').catch((): undefined => {
    session.signal.throwIfAborted()
  })
}

/** Empty if none is affected. */
export function volumeNames(
  list: VolumeList | undefined,
  isAffected: (volume: VolumeItem) => boolean,
): string {
  const names = (list?.items ?? [])
    .filter((item) => item.state !== 'set-aside' && isAffected(item))
    .map(({ name, claim, node }) => `${claim || name} on ${node}`)
  const caveat =
    names.length > 0 && list?.source === 'cache' ? ' (as of the last response of the Kubernetes API)' : ''
  return printable(names.join(', ') + caveat)
}
