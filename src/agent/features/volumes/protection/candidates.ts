import type { VolumeBackup, VolumeChange, VolumeIntent } from '../../../../api/volume-resources.ts'
import { lastBackup } from '../../../../core/backups/volume-choice.ts'
import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { bytesText } from '../../../../core/status/phrases.ts'
import { within } from '../../../../system/time.ts'
import { failure } from '../work.ts'
import { backupsIn, type Catalog } from './catalog.ts'
import { findOffsite } from './offsite.ts'
import type { Parts } from './parts.ts'
import { type Provenance, provenanceOf } from './provenance.ts'
import { backupsOf, type Copy, type Survey } from './survey.ts'

/** So many fit into an error. */
const namedMax = 8
/** A site that is offline must not wait long for its bucket. */
const offsiteMs = 10_000

interface Candidates {
  /** All of one volume. */
  readonly backups: readonly VolumeBackup[]
  readonly offsite: readonly Copy[]
  /** Why an off-site target cannot be read. */
  readonly fault: string
}

interface Signed {
  readonly backup: VolumeBackup
  /** The id of its signer. */
  readonly node: string
  readonly provenance: Provenance
}

/** The backups that a claim may get. Throws if the operator has to choose their volume or node. @param own its current one */
export async function candidatesOf(
  parts: Parts,
  survey: Survey,
  { claim, own }: { readonly claim: string; readonly own: LocalVolume | undefined },
  { action, at = Infinity, credentials, fromVolume, fromNode }: VolumeIntent,
  signal: AbortSignal,
): Promise<Candidates> {
  const { peers } = parts
  const named = action === 'restore' ? fromVolume : own?.name
  const inTime = (offsite: readonly Copy[], volume?: string): readonly VolumeBackup[] =>
    backupsOf([...survey.copies, ...offsite]).filter(
      (one) =>
        (one.claim === claim || one.volume === own?.name) &&
        one.takenAt <= at &&
        one.volume === (volume ?? one.volume),
    )
  const signedOf = (offsite: readonly Copy[], name: string): readonly Signed[] => {
    const owners = new Map([...survey.copies, ...offsite].map(({ catalog }) => [catalog.id, catalog.owner]))
    const evidence = { peers, survey, volume: own?.name === name ? own : undefined }
    return inTime(offsite, name).flatMap((backup) => {
      const node = owners.get(backup.repository)!
      if (fromNode !== undefined) return node === fromNode ? { backup, node, provenance: 'proven' } : []
      return { backup, node, provenance: provenanceOf({ ...backup, node }, evidence) }
    })
  }
  const near = signedOf([], named ?? own?.name ?? '')
  const isOptional = !credentials && near.some(({ provenance }) => provenance === 'proven')
  const last = lastBackup(near.map(({ backup }) => backup))
  // Only the volume's node is sure to have the last backup, unless it has lost its own: holders may have been full or down.
  if (
    isOptional &&
    !peers.wasRestored &&
    own &&
    last?.directory === directoryOf(own.path).name &&
    last.places.includes(own.node) &&
    survey.directories.some(
      ({ path, peer, stage }) => stage === 'live' && path === own.path && peer.name === own.node,
    )
  )
    return { backups: provenOf(near, peers.banned), offsite: [], fault: '' }
  const finding = searchOffsite(parts, own ? namesOf(own) : [claim], credentials, signal)
  const { copies = [], fault = 'it is not responding' } =
    (await (isOptional ? within(parts.time, offsiteMs, finding) : finding)) ?? {}
  const isOfSite = (name: string): boolean =>
    inTime(
      copies.filter(({ catalog }) => catalog.network === peers.network),
      name,
    ).length > 0
  const volume = named ?? chooseVolume(inTime(copies), own?.name, isOfSite)
  return { backups: provenOf(signedOf(copies, volume), peers.banned), offsite: copies, fault }
}

async function searchOffsite(
  parts: Parts,
  claims: readonly string[],
  credentials: VolumeIntent['credentials'],
  signal: AbortSignal,
): ReturnType<typeof findOffsite> {
  const { peers, laterData } = parts
  const found = await findOffsite(parts, claims, credentials, signal)
  if (credentials && peers.wasRestored)
    await laterData.note(
      found.copies.flatMap(({ catalog }) => (peers.banned.includes(catalog.owner) ? [] : catalog)),
    )
  return found
}

type Named = Pick<LocalVolume, 'name' | 'claim' | 'path'>

/** Its claim may have been renamed since its directory was made. */
function namesOf({ claim, path }: Named): readonly string[] {
  return [claim, directoryOf(path).claim]
}

/** The off-site repositories of a volume, and why there may be more. */
export async function offsiteCopiesOf(
  parts: Parts,
  volume: Named,
  credentials: VolumeIntent['credentials'],
  signal: AbortSignal,
): Promise<{ readonly copies: readonly Copy[]; readonly fault: string }> {
  const finding = searchOffsite(parts, namesOf(volume), credentials, signal)
  const { copies = [], fault = 'it is not responding' } =
    (await (credentials ? finding : within(parts.time, offsiteMs, finding))) ?? {}
  return { copies: copies.filter(({ catalog }) => catalog.volume === volume.name), fault }
}

/** Those with a later generation than this directory. */
export async function laterOffsite(
  parts: Parts,
  volume: Named,
  credentials: VolumeIntent['credentials'],
  signal: AbortSignal,
): ReturnType<typeof offsiteCopiesOf> {
  const { copies, fault } = await offsiteCopiesOf(parts, volume, credentials, signal)
  const isLater = ({ catalog }: Copy): boolean =>
    !parts.peers.banned.includes(catalog.owner) &&
    backupsIn(catalog).some(
      ({ directory }) => directoryOf(directory).generation > directoryOf(volume.path).generation,
    )
  return { copies: copies.filter(isLater), fault }
}

/** Throws unless the last backup that may be genuine is proven: an earlier one would silently lack its writes. */
function provenOf(all: readonly Signed[], banned: readonly string[]): readonly VolumeBackup[] {
  const having = (wanted: Provenance): readonly VolumeBackup[] =>
    all.flatMap(({ backup, provenance }) => (provenance === wanted ? backup : []))
  const proven = having('proven')
  const last = lastBackup([...proven, ...having('unproven')])
  if (all.length === 0 || (last && proven.includes(last))) return proven
  const ordered = all.toSorted(
    (a, b) => Number(b.provenance === 'proven') - Number(a.provenance === 'proven'),
  )
  const names = [...Map.groupBy(ordered, ({ node }) => node)].slice(0, namedMax).map(([node, own]) => {
    // What --from-node would take.
    const newest = lastBackup(own.map(({ backup }) => backup))
    const first = own.find(({ backup }) => backup === newest)
    const doubt = banned.includes(node) ? 'banned' : 'not known to have had the volume'
    return `${node} (${summaryOf(first!.backup)}; ${first!.provenance === 'proven' ? 'genuine' : doubt})`
  })
  throw failure(
    `the last backup of ${all[0]!.backup.claim} may be forged. Its backups are signed by ${names.join(', ')}`,
    'Choose a node that was yours with --from-node ID.',
  )
}

function summaryOf({ bytes, node, takenAt }: VolumeBackup): string {
  return `${bytesText(bytes)} on ${node} at ${new Date(takenAt * 1_000).toISOString()}`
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
    .map((one) => `${one.volume} (${summaryOf(one)})`)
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
