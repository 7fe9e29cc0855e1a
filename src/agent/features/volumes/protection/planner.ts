import { dirname, join } from 'node:path'
import type { VolumeBackup, VolumeChange, VolumeIntent } from '../../../../api/volume-resources.ts'
import type { TargetNode } from '../../../../components/volumes.ts'
import { marksOf } from '../../../../core/backups/claim-marks.ts'
import { lastBackup, lastTogether } from '../../../../core/backups/volume-choice.ts'
import {
  defaultStorage,
  directoryName,
  directoryOf,
  type LocalVolume,
} from '../../../../core/model/volumes.ts'
import { sha256 } from '../../../../system/sha256.ts'
import { notYet } from '../../../api/respond.ts'
import { failure, type Work } from '../work.ts'
import { candidatesOf, laterOffsite, signerOf } from './candidates.ts'
import type { Item } from './journal.ts'
import type { Parts } from './parts.ts'
import type { Peer } from './peers.ts'
import { hasBackupsOn, isInPlace, type Subject, subjectsOf, withdrawnData } from './subjects.ts'
import { type Copy, lastGeneration, type Survey } from './survey.ts'
import { chooseTarget } from './target.ts'

export interface Plan {
  readonly to: Peer
  readonly items: readonly Item[]
  readonly changes: readonly VolumeChange[]
}

export interface PlanRequest {
  readonly intent: VolumeIntent
  /** Of the operation. */
  readonly id: string
  /** The node is leaving, and would evict pods without a controller anyway. */
  readonly isLeaving?: boolean
}

/**
 * Decides where the data comes from and where it goes, and changes nothing. Undefined: there is nothing to do. Throws
 * ERR_NOT_READY if the answer may soon be another.
 */
export async function plan(
  parts: Parts,
  found: Survey,
  request: PlanRequest,
  work: Work,
): Promise<Plan | undefined> {
  const { objects } = parts
  const { intent, id } = request
  const allPods = await objects.pods(intent.claims)
  const nodes = await objects.nodes()
  const all = await subjectsOf(parts, found, intent, allPods, work)
  const kept = all.filter(
    (one) => isInPlace(one) && (intent.action === 'recover' || one.volume?.node === intent.to),
  )
  // A cache without backups must not hold up the database of the same pod.
  const lost = all.filter((one) => !one.data && !hasBackupsOn(one) && !intent.claims.includes(one.origin))
  for (const { claim } of lost)
    work.report(`skipping ${claim}, whose backups are off: its pods wait until you move or recreate it`)
  const subjects = all.filter((one) => !kept.includes(one) && !lost.includes(one))
  if (subjects.length === 0) return undefined
  const pods = allPods.filter(({ claims }) => subjects.some(({ claim }) => claims.includes(claim)))
  for (const subject of subjects) requireKnownFate(parts, found, nodes, subject)
  const bare = pods.find(({ hasController, node }) => !hasController && responding(found, node))
  if (bare && !request.isLeaving && intent.action !== 'recover')
    throw failure(
      `the pod ${bare.name} has no controller that would start it again`,
      'Delete it first, and create it again afterwards.',
    )
  // Earlier data must get a generation above all that the operator passes over.
  const passedOver: Copy[] = []
  for (const { volume, isEarlier } of subjects)
    if (volume && isEarlier)
      passedOver.push(...(await laterOffsite(parts, volume, intent.credentials, work.signal)).copies)
  const { survey, backups } = await chooseBackups(
    parts,
    { ...found, copies: [...found.copies, ...passedOver] },
    subjects.filter(({ data }) => !data),
    intent,
    work,
  )
  const to = chooseTarget(survey, { intent, subjects, kept, pods, nodes })
  const planned = []
  for (const subject of subjects)
    planned.push(await planVolume(parts, survey, id, subject, backups.get(subject)))
  return { to, items: planned.map(({ item }) => item), changes: planned.map(({ change }) => change) }
}

function responding({ nodes }: Survey, name: string): Peer | undefined {
  return nodes.find((node) => node.name === name)
}

/** A node that does not report may still run the pods, unless both its peers and Kubernetes have lost it. */
function requireKnownFate(
  { peers }: Parts,
  survey: Survey,
  nodes: readonly TargetNode[],
  { volume, data, isEarlier }: Subject,
): void {
  if (!volume || (data && !isEarlier) || responding(survey, volume.node)) return
  if (peers.find(volume.node)?.isConnected)
    notYet(
      `${volume.node} is running, but does not report its volumes. It needs this version of muster, and restic.`,
    )
  if (nodes.some(({ name, isReady }) => name === volume.node && isReady))
    notYet(`The agent of ${volume.node} is not responding, but Kubernetes still counts the node as ready.`)
}

/** The item is for the journal, and the change for the operator. */
async function planVolume(
  parts: Parts,
  survey: Survey,
  id: string,
  subject: Subject,
  backup: VolumeBackup | undefined,
): Promise<{ item: Item; change: VolumeChange }> {
  const { objects } = parts
  const { claim, volume, data, isEarlier } = subject
  const [catalog] = survey.copies
    .map((copy) => copy.catalog)
    .filter(
      (one) => one.id === backup?.repository && one.snapshots.some((each) => each.id === backup.snapshot),
    )
    .toSorted((a, b) => b.serial - a.serial)
  const name =
    volume?.name ??
    `pvc-${sha256(id + claim).replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5')}`
  const template = volume ? await objects.template(name) : objects.newTemplate(name, claim, catalog!.shape)
  if (template === undefined) return notYet(`The volume of ${claim} has just been deleted.`)
  // A copy under another name must not pass for a part of the original's release.
  const marks = !volume && claim === catalog!.claim ? marksOf(catalog!.shape) : undefined
  if (!volume) await objects.createClaim(template, marks, true)
  const generation = 1 + Math.max(lastGeneration(survey, name), directoryOf(volume?.path ?? '').generation)
  const sibling =
    volume ?? parts.inventory.known?.find((one) => one.shape?.storageClass === catalog?.shape.storageClass)
  const path = join(
    sibling ? dirname(sibling.path) : defaultStorage,
    directoryName({ volume: name, claim, generation }, id),
  )
  const from = volume && { node: volume.node, path: volume.path, id: responding(survey, volume.node)?.id }
  const source = data
    ? isInPlace(subject)
      ? 'live'
      : 'disk'
    : { catalog: catalog!.signed, snapshot: backup!.snapshot }
  const directory = source === 'disk' ? { path: data!.path, isEarlier } : undefined
  // Earlier data gets a new generation, so that it stays current if the lost node returns.
  const place = isEarlier ? { path, earlier: data!.path } : { path: directory?.path ?? path }
  const isShared = survey.copies.some(
    (copy) => copy.catalog.id === catalog?.id && copy.holder === catalog.owner,
  )
  return {
    item: { claim, template, marks, from, source, ...place },
    change: {
      claim,
      from: from?.node ?? '',
      isForced: from !== undefined && !from.id,
      backup,
      signer: catalog && signerOf(parts, survey, catalog),
      directory,
      absent: backup && volume && absentWriters(parts, survey, volume, backup),
      sealed: isShared ? undefined : catalog?.sealed,
    },
  }
}

/**
 * A directory is set aside only for later data. If neither etcd nor a backup knows that data, as after a move that a
 * restored etcd has forgotten, any node that does not report may have it.
 */
function absentWriters(
  { peers }: Parts,
  survey: Survey,
  { name, path }: LocalVolume,
  backup: VolumeBackup,
): readonly string[] | undefined {
  const known = Math.max(...[path, backup.directory].map((one) => directoryOf(one).generation))
  const isReplaced = survey.directories.some(
    ({ volume, stage, generation }) =>
      volume === name && (stage === 'aside' || stage === 'held') && generation >= known,
  )
  const absent = peers.all.filter((one) => !one.isWitness && !one.isLeaving && !responding(survey, one.name))
  return isReplaced && absent.length > 0 ? absent.map((one) => one.name) : undefined
}

async function chooseBackups(
  parts: Parts,
  found: Survey,
  subjects: readonly Subject[],
  intent: VolumeIntent,
  { signal, report }: Work,
): Promise<{ survey: Survey; backups: ReadonlyMap<Subject, VolumeBackup> }> {
  const copies = [...found.copies]
  const { at, credentials } = intent
  const candidates: (readonly VolumeBackup[])[] = []
  let fault = ''
  for (const { origin: claim, volume } of subjects) {
    const name = volume?.name ?? (await parts.objects.volumeOf(claim))
    const own = volume ?? parts.inventory.known?.find((one) => one.name === name)
    const fromVolume = intent.claims.includes(claim) ? intent.fromVolume : undefined
    const some = await candidatesOf(parts, found, { claim, own }, { ...intent, fromVolume }, signal)
    candidates.push(some.backups)
    copies.push(...some.offsite)
    fault ||= some.fault
  }
  // The backups of the others have ended, and would rewind these.
  const current = candidates.filter((_, index) => hasBackupsOn(subjects[index]!))
  const together = lastTogether(current, at)
  const chosen = candidates.map((all) => together[current.indexOf(all)] ?? lastBackup(all, at))
  const lacking = subjects.find((_, index) => chosen[index] === undefined)?.origin
  if (fault !== '' && (lacking || credentials))
    throw failure(
      `cannot read the off-site backups: ${fault}`,
      'For a bucket, pass a key that may list and read it with --s3-credentials FILE.',
    )
  if (lacking)
    throw failure(
      `found no backup of ${lacking}${at === undefined ? '' : ' from that time or earlier'}`,
      `\`muster volume list ${lacking}\` shows those on the reachable nodes. To start empty, delete the claim and create it again.`,
    )
  for (const [index, { claim, volume }] of subjects.entries()) {
    const sources = found.copies.filter(({ catalog }) => catalog.id === chosen[index]!.repository)
    const isFromComputer = sources.length > 0 && sources.every(({ isImported }) => isImported)
    if (isFromComputer && fault !== '' && at === undefined && intent.fromNode === undefined)
      throw failure(
        `${claim} may have a later backup off-site than the one from your computer, but those cannot be read: ${fault}`,
        `Pass a key that may read them with --s3-credentials FILE. To go on without them, pass --from-node ${sources[0]!.catalog.owner}.`,
      )
    const old = withdrawnData(found, volume)
    const isOld = old && directoryOf(chosen[index]!.directory).generation <= old.generation
    if (isOld && fault !== '' && at === undefined && intent.fromNode === undefined)
      throw failure(
        `${claim} has had later data than the reachable nodes hold, and the off-site backups cannot be read: ${fault}`,
        `Pass a key that may read them with --s3-credentials FILE. To go on with the earlier data, pass --from-node ${old.peer.id}.`,
      )
  }
  if (fault !== '') report(`cannot check for a later backup off-site (see --s3-credentials): ${fault}`)
  return {
    survey: { ...found, copies },
    backups: new Map(subjects.map((subject, index) => [subject, chosen[index]!])),
  }
}
