import type { VolumeBackup, VolumeChange, VolumeIntent } from '../../../../api/volume-resources.ts'
import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { bytesText } from '../../../../core/status/phrases.ts'
import type { Catalog } from './catalog.ts'
import { findOffsite } from './offsite.ts'
import type { Parts } from './parts.ts'
import { backupsOf, type Copy, lastGeneration, type Survey } from './survey.ts'
import { failure } from '../work.ts'

/** So many fit into an error. */
const namedMax = 8

interface Candidates {
  /** All of one volume. */
  readonly backups: readonly VolumeBackup[]
  readonly offsite: readonly Copy[]
  /** Why an off-site target cannot be read. */
  readonly fault: string
}

/** The backups that a claim may get. Throws if the operator has to choose their volume. @param own its current one */
export async function candidatesOf(
  parts: Parts,
  survey: Survey,
  { claim, own }: { readonly claim: string; readonly own: LocalVolume | undefined },
  { action, at = Infinity, credentials, fromVolume }: VolumeIntent,
  signal: AbortSignal,
): Promise<Candidates> {
  const { peers } = parts
  const named = action === 'restore' ? fromVolume : own?.name
  const inTime = (offsite: readonly Copy[], volume?: string): readonly VolumeBackup[] =>
    backupsOf([...survey.copies, ...offsite]).filter(
      (one) => one.claim === claim && one.takenAt <= at && one.volume === (volume ?? one.volume),
    )
  // A site that is offline must not wait for its bucket.
  const near = inTime([], named ?? own?.name ?? '')
  if (!credentials && near.length > 0) return { backups: near, offsite: [], fault: '' }
  const { copies, fault } = await findOffsite(parts, claim, credentials, signal)
  const isOfSite = (name: string): boolean =>
    inTime(
      copies.filter(({ catalog }) => catalog.network === peers.network),
      name,
    ).length > 0
  const volume = named ?? chooseVolume(inTime(copies), own?.name, isOfSite)
  // Anyone who may upload can sign a catalog. That of a banned or unknown node is the last resort.
  const isKnown = ({ catalog: { owner } }: Copy): boolean =>
    !peers.banned.includes(owner) &&
    (peers.find(owner)?.id === owner || survey.copies.some(({ catalog }) => catalog.owner === owner))
  const generation = Math.max(
    lastGeneration(survey, volume),
    own?.name === volume ? directoryOf(own.path).generation : 0,
  )
  const known = copies.filter(isKnown)
  const isEnough = inTime(known, volume).some(
    ({ directory }) => directoryOf(directory).generation >= generation,
  )
  const isPlausible = ({ catalog: { owner, snapshots } }: Copy): boolean =>
    !peers.banned.includes(owner) ||
    snapshots.every(({ directory }) => directoryOf(directory).generation <= generation)
  const offsite = isEnough ? known : copies.filter(isPlausible)
  return { backups: inTime(offsite, volume), offsite, fault }
}

/** The newest may be another site's, or the empty one of the cluster that new machines form before a restore. */
function chooseVolume(
  backups: readonly VolumeBackup[],
  own: string | undefined,
  isOfSite: (volume: string) => boolean,
): string {
  const newest = [...Map.groupBy(backups, ({ volume }) => volume).values()].map(([first]) => first!)
  if (newest.length === 0 || newest.some(({ volume }) => volume === own)) return own ?? ''
  const ours = newest.filter(({ volume }) => isOfSite(volume))
  if (ours.length === 1) return ours[0]!.volume
  const names = (ours.length > 0 ? ours : newest)
    .slice(0, namedMax)
    .map(
      ({ volume, node, bytes, takenAt }) =>
        `${volume} (${bytesText(bytes)} on ${node} at ${new Date(takenAt * 1_000).toISOString()})`,
    )
  throw failure(
    `the backups of ${newest[0]!.claim} are of ${ours.length > 0 ? 'several volumes' : 'another site'}: ${names.join(', ')}`,
    'Choose one with --from-volume NAME.',
  )
}

export function signerOf(
  { peers }: Parts,
  { nodes }: Survey,
  { owner: id }: Catalog,
): VolumeChange['signer'] {
  if (peers.banned.includes(id)) return { id, state: 'banned' }
  if (peers.find(id) === undefined) return { id, state: 'unknown' }
  return { id, state: nodes.some((node) => node.id === id) ? 'reachable' : 'unreachable' }
}
