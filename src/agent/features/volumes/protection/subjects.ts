import type { VolumeBackup, VolumeIntent } from '../../../../api/volume-resources.ts'
import type { ClaimingPod } from '../../../../components/volumes.ts'
import { policyOf, sharingPods } from '../../../../core/backups/volume-policy.ts'
import { awaitsLastBackup } from '../../../../core/backups/volume-release.ts'
import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { notYet } from '../../../api/respond.ts'
import { failure, type Work } from '../work.ts'
import { laterOffsite, offsiteCopiesOf } from './candidates.ts'
import type { Parts } from './parts.ts'
import { type Evidence, isHandedOver, provenanceOf } from './provenance.ts'
import { backupsOf, type FoundDirectory, lastGeneration, servedDirectories, type Survey } from './survey.ts'

/** A claim that gets data. */
export interface Subject {
  readonly claim: string
  /** The claim whose backups it gets. */
  readonly origin: string
  /** Undefined: the claim is to be created. */
  readonly volume: LocalVolume | undefined
  /** Its current data, if that is wanted and a reachable node has it. */
  readonly data: FoundDirectory | undefined
  /** `data` is not the last: the operator has chosen it, or nothing else is left. */
  readonly isEarlier: boolean
}

export function isInPlace({ volume, data, isEarlier }: Subject): boolean {
  return !isEarlier && data?.stage === 'live' && data.path === volume?.path && data.peer.name === volume.node
}

export function hasBackupsOn({ volume }: Subject): boolean {
  return policyOf(volume?.annotations).isOn
}

/** A pod runs where all of its volumes are, so they move together. */
export async function subjectsOf(
  parts: Parts,
  survey: Survey,
  intent: VolumeIntent,
  pods: readonly ClaimingPod[],
  work: Work,
): Promise<readonly Subject[]> {
  const { inventory, objects, peers } = parts
  const volumes = (await inventory.current()) ?? notYet('The Kubernetes API is not responding.')
  const isRestore = intent.action === 'restore'
  const nodeOf = (claim: string): string =>
    volumes.find((one) => one.claim === claim && !one.isReleased)?.node ?? ''
  const isLocal = (claim: string): boolean => nodeOf(claim) !== ''
  const unsaved = volumes.find(
    (one) =>
      intent.claims.includes(one.claim) &&
      awaitsLastBackup(one) &&
      survey.nodes.some(({ name }) => name === one.node),
  )
  if (isRestore && unsaved) notYet(`The deleted claim ${unsaved.claim} is getting its last backup.`)
  const staysPut = (claim: string): boolean =>
    survey.nodes.some(({ name }) => name === nodeOf(claim) && name === (intent.to ?? name))
  const isAlone =
    isRestore &&
    (intent.newClaim !== undefined || intent.claims.every((claim) => staysPut(claim) || !isLocal(claim)))
  if (intent.newClaim !== undefined && (!isRestore || intent.claims.length > 1))
    throw failure('a new claim takes the backup of one claim')
  const subjects: Subject[] = []
  for (const origin of sharingPods(
    intent.claims,
    isAlone ? [] : pods.map(({ claims }) => claims.filter(isLocal)),
  ).toSorted()) {
    const claim = intent.newClaim ?? origin
    const name = await objects.volumeOf(claim)
    const volume = volumes.find((one) => one.name === name)
    if (name === undefined && intent.action === 'recover') continue
    if (name === undefined && !isRestore) throw failure(`there is no claim ${claim}`)
    if (name !== undefined && intent.newClaim)
      throw failure(`the claim ${claim} exists`, 'Choose another name.')
    if (name === '')
      throw failure(
        `the claim ${claim} has no volume yet, or is being deleted`,
        'Once it is deleted, `muster volume restore` creates it again.',
      )
    if (name !== undefined && !volume?.shape)
      throw failure(`${claim} is not a \`local\` volume of local-path`, 'Copy its data by hand.')
    const isReplaced = isRestore && intent.claims.includes(origin)
    const chosen =
      volume && intent.action === 'move' ? await chosenData(parts, survey, volume, intent, work) : undefined
    const found = volume && !isReplaced && !chosen ? currentData(survey, volume) : undefined
    const current =
      volume && found && !(await isOvertaken(parts, { ...volume, path: found.path }, intent, work))
        ? found
        : undefined
    const earlier =
      chosen ?? (volume && !current && intent.action === 'move' ? leftBehind(survey, volume) : undefined)
    const subject = { claim, origin, volume, data: current ?? earlier, isEarlier: earlier !== undefined }
    if (subject.data && !isInPlace(subject) && subject.data.peer.id !== intent.fromNode)
      requireGenuine(subject.data, { peers, survey, volume })
    subjects.push(subject)
  }
  return subjects
}

/** After a disaster, only the off-site target may know that the volume has moved on from this directory. */
async function isOvertaken(
  parts: Parts,
  volume: LocalVolume,
  { action, credentials, fromNode }: VolumeIntent,
  { signal, report }: Work,
): Promise<boolean> {
  if (!parts.peers.wasRestored) return false
  const { copies, fault } = await laterOffsite(parts, volume, credentials, signal)
  if (fault !== '' && action === 'recover')
    report(`cannot check for later data of ${volume.claim} off-site (see --s3-credentials): ${fault}`)
  return copies.some(({ catalog: { owner } }) => owner === (fromNode ?? owner))
}

/** The pods would follow the directory to its node, and their Secrets with them. */
function requireGenuine(found: FoundDirectory, evidence: Evidence): void {
  const { peer, name: directory, claim } = found
  if (provenanceOf({ node: peer.id, directory }, evidence) === 'proven' || isHandedOver(found, evidence))
    return
  throw failure(
    `${peer.name} reports the last data of ${claim}, but no other node confirms that it had the volume`,
    `If it had, pass --from-node ${peer.id}. Otherwise ban it.`,
  )
}

/** After a restore of etcd, a PersistentVolume may name a directory that a move has replaced since. */
function currentData(survey: Survey, { name, node, path }: LocalVolume): FoundDirectory | undefined {
  const generation = Math.max(lastGeneration(survey, name), directoryOf(path).generation)
  const usable = survey.directories.filter(
    (one) => one.volume === name && (one.stage === 'live' || one.stage === 'held'),
  )
  const named = usable.find((one) => one.path === path && one.peer.name === node)
  return named?.generation === generation ? named : usable.find((one) => one.generation === generation)
}

/** The directory that a volume names, if that was set aside because there is later data. */
export function withdrawnData(
  { directories }: Survey,
  volume: LocalVolume | undefined,
): FoundDirectory | undefined {
  return directories.find(
    ({ path, peer, stage }) => stage === 'aside' && path === volume?.path && peer.name === volume.node,
  )
}

/**
 * The directory that a volume names, if the operator names its node although other data is as late or later. A node that
 * has written such data itself is named for that.
 */
async function chosenData(
  parts: Parts,
  survey: Survey,
  own: LocalVolume,
  { fromNode, credentials }: VolumeIntent,
  { signal }: Work,
): Promise<FoundDirectory | undefined> {
  const named = survey.directories.find(
    ({ path, peer, stage }) =>
      path === own.path &&
      peer.name === own.node &&
      peer.id === fromNode &&
      stage !== 'staged' &&
      stage !== 'trash',
  )
  if (named === undefined) return undefined
  const copies = [...survey.copies, ...(await offsiteCopiesOf(parts, own, credentials, signal)).copies]
  const hasRival = (some: Survey): boolean =>
    servedDirectories(some, own.name).some(
      ({ name, generation }) => name !== named.name && generation >= named.generation,
    )
  const hasOwnRival = hasRival({
    nodes: [],
    directories: survey.directories.filter(({ peer }) => peer.id === fromNode),
    copies: copies.filter(({ catalog }) => catalog.owner === fromNode),
  })
  return !hasOwnRival && (named.stage === 'aside' || hasRival({ ...survey, copies })) ? named : undefined
}

/** What the last move has left behind, for a volume without backups. Any other has a backup of that. */
function leftBehind(survey: Survey, own: LocalVolume): FoundDirectory | undefined {
  const [{ directories, copies }, { name, annotations }] = [survey, own]
  const [last] = directories
    .filter(({ volume, stage }) => volume === name && (stage === 'held' || stage === 'aside'))
    .toSorted((a, b) => b.generation - a.generation)
  if (last === undefined || policyOf(annotations).isOn) return undefined
  const isLater = ({ volume, directory }: VolumeBackup): boolean =>
    volume === name && directoryOf(directory).generation > last.generation
  return backupsOf(copies).some(isLater) ? undefined : last
}
