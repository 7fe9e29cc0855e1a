import { dirname, join } from 'node:path'
import type { VolumeBackup, VolumeChange, VolumeIntent } from '../../../../api/volume-resources.ts'
import type { ClaimingPod, TargetNode } from '../../../../components/volumes.ts'
import { lastTogether } from '../../../../core/backups/volume-choice.ts'
import { policyOf, sharingPods } from '../../../../core/backups/volume-policy.ts'
import {
  defaultStorage,
  directoryName,
  directoryOf,
  type LocalVolume,
} from '../../../../core/model/volumes.ts'
import { sha256 } from '../../../../system/sha256.ts'
import { notYet } from '../../../api/respond.ts'
import { candidatesOf, signerOf } from './candidates.ts'
import type { Item } from './journal.ts'
import type { Parts } from './parts.ts'
import type { Peer } from './peers.ts'
import { backupsOf, type FoundDirectory, lastGeneration, type Survey } from './survey.ts'
import { failure, type Work } from '../work.ts'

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

/** A claim that gets data. */
interface Subject {
  readonly claim: string
  /** The claim whose backups it gets. */
  readonly origin: string
  /** Undefined: the claim is to be created. */
  readonly volume: LocalVolume | undefined
  /** Its current data, if that is wanted and a reachable node has it. */
  readonly data: FoundDirectory | undefined
  /** `data` is not current, but the last that is left. */
  readonly isEarlier: boolean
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
  const all = await subjectsOf(parts, found, intent, allPods)
  const kept = all.filter(
    (one) => isInPlace(one) && (intent.action === 'recover' || one.volume?.node === intent.to),
  )
  const subjects = all.filter((one) => !kept.includes(one))
  if (subjects.length === 0) return undefined
  const pods = allPods.filter(({ claims }) => subjects.some(({ claim }) => claims.includes(claim)))
  const responding = (name: string | undefined): Peer | undefined =>
    found.nodes.find((node) => node.name === name)
  for (const { volume, data, isEarlier } of subjects) {
    if (!volume || (data && !isEarlier) || responding(volume.node)) continue
    if (parts.peers.find(volume.node)?.isConnected)
      notYet(
        `${volume.node} is running, but does not report its volumes. It needs this version of muster, and restic.`,
      )
    if (nodes.some(({ name, isReady }) => name === volume.node && isReady))
      notYet(`The agent of ${volume.node} is not responding, but Kubernetes still counts the node as ready.`)
  }
  const bare = pods.find(({ hasController, node }) => !hasController && responding(node))
  if (bare && !request.isLeaving && intent.action !== 'recover')
    throw failure(
      `the pod ${bare.name} has no controller that would start it again`,
      'Delete it first, and create it again afterwards.',
    )
  const { survey, backups } = await chooseBackups(
    parts,
    found,
    subjects.filter(({ data }) => !data),
    intent,
    work,
  )
  const to = chooseTarget(survey, { intent, subjects, kept, pods, nodes })
  const [items, changes]: [Item[], VolumeChange[]] = [[], []]
  for (const subject of subjects) {
    const { claim, volume, data, isEarlier } = subject
    const backup = backups.get(subject)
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
    if (!volume) await objects.createClaim(template, true)
    const generation = 1 + Math.max(lastGeneration(survey, name), directoryOf(volume?.path ?? '').generation)
    const sibling =
      volume ?? parts.inventory.known?.find((one) => one.shape?.storageClass === catalog?.shape.storageClass)
    const path = join(
      sibling ? dirname(sibling.path) : defaultStorage,
      directoryName({ volume: name, claim, generation }, id),
    )
    const from = volume && { node: volume.node, path: volume.path, id: responding(volume.node)?.id }
    const source = data
      ? isInPlace(subject)
        ? 'live'
        : 'disk'
      : { catalog: catalog!.signed, snapshot: backup!.snapshot }
    const directory = source === 'disk' ? { path: data!.path, isEarlier } : undefined
    // Earlier data gets a new generation, so that it stays current if the lost node returns.
    const place = isEarlier ? { path, earlier: data!.path } : { path: directory?.path ?? path }
    items.push({ claim, template, from, source, ...place })
    const isShared = survey.copies.some(
      (copy) => copy.catalog.id === catalog?.id && copy.holder === catalog.owner,
    )
    changes.push({
      claim,
      from: from?.node ?? '',
      isForced: from !== undefined && !from.id,
      backup,
      signer: catalog && signerOf(parts, found, catalog),
      directory,
      sealed: isShared ? undefined : catalog?.sealed,
    })
  }
  return { to, items, changes }
}

function isInPlace({ volume, data }: Subject): boolean {
  return data?.stage === 'live' && data.path === volume?.path && data.peer.name === volume.node
}

/** A pod runs where all of its volumes are, so they move together. */
async function subjectsOf(
  { inventory, objects }: Parts,
  survey: Survey,
  intent: VolumeIntent,
  pods: readonly ClaimingPod[],
): Promise<readonly Subject[]> {
  const volumes = (await inventory.current()) ?? notYet('The Kubernetes API is not responding.')
  const isRestore = intent.action === 'restore'
  const isLocal = (claim: string): boolean => volumes.some((one) => one.claim === claim)
  const nodeOf = (claim: string): string | undefined => volumes.find((one) => one.claim === claim)?.node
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
    const current = volume && !isReplaced ? currentData(survey, volume) : undefined
    const earlier = volume && !current && intent.action === 'move' ? earlierData(survey, volume) : undefined
    subjects.push({
      claim,
      origin,
      volume,
      data: current ?? earlier,
      isEarlier: earlier !== undefined,
    })
  }
  return subjects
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

/** What the last move has left behind, for a volume without backups. Any other has a backup of that. */
function earlierData(
  { directories, copies }: Survey,
  { name, annotations }: LocalVolume,
): FoundDirectory | undefined {
  const [last] = directories
    .filter(({ volume, stage }) => volume === name && (stage === 'held' || stage === 'aside'))
    .toSorted((a, b) => b.generation - a.generation)
  if (last === undefined || policyOf(annotations).isOn) return undefined
  const isLater = ({ volume, directory }: VolumeBackup): boolean =>
    volume === name && directoryOf(directory).generation > last.generation
  return backupsOf(copies).some(isLater) ? undefined : last
}

async function chooseBackups(
  parts: Parts,
  found: Survey,
  subjects: readonly Subject[],
  intent: VolumeIntent,
  { signal }: Work,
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
  const chosen = lastTogether(candidates, at)
  const lacking = subjects.find((_, index) => chosen[index] === undefined)?.origin
  if (fault !== '' && (lacking || credentials))
    throw failure(
      `cannot read the off-site backups: ${fault}`,
      'For a bucket, pass a key that may list and read it with --s3-credentials FILE.',
    )
  if (lacking)
    throw failure(
      `found no backup of ${lacking}${at === undefined ? '' : ' from that time or earlier'}`,
      `\`muster volume list ${lacking}\` shows those on the reachable nodes.`,
    )
  return {
    survey: { ...found, copies },
    backups: new Map(subjects.map((subject, index) => [subject, chosen[index]!])),
  }
}

function chooseTarget(
  survey: Survey,
  {
    intent,
    subjects,
    kept,
    pods,
    nodes,
  }: {
    readonly intent: VolumeIntent
    readonly subjects: readonly Subject[]
    /** Volumes of the same pods that stay where they are. */
    readonly kept: readonly Subject[]
    readonly pods: readonly ClaimingPod[]
    readonly nodes: readonly TargetNode[]
  },
): Peer {
  const homes = survey.nodes.filter(({ name }) => subjects.some(({ volume }) => volume?.node === name))
  const anchors = [...kept, ...subjects.filter((one) => !isInPlace(one))].flatMap(
    ({ data }) => data?.peer ?? [],
  )
  const [anchor] = anchors
  if (anchors.some(({ name }) => name !== (intent.to ?? anchor?.name)))
    throw failure(
      `the current data is on ${anchors.map(({ name }) => name).join(', ')}`,
      'Run `muster volume move` without --to first.',
    )
  if (anchor) return anchor
  const isLive = subjects.some(isInPlace)
  const home = homes.find(({ name }) => name === (intent.to ?? name))
  if (home && !isLive && !home.isWitness) return home
  const others = survey.nodes.filter(
    (peer) =>
      !homes.includes(peer) && !peer.isLeaving && !peer.isWitness && peer.name === (intent.to ?? peer.name),
  )
  if (others.length === 0)
    throw failure(
      intent.to
        ? `${intent.to} is not a reachable node that can take volumes`
        : 'no other reachable node can take volumes',
      'See `muster get nodes`. The node needs restic.',
    )
  const ready = nodes.filter(
    ({ name, isReady, taints }) =>
      isReady &&
      !taints.some(({ key }) => /not-ready|unreachable|uninitialized/.test(key)) &&
      others.some((peer) => peer.name === name),
  )
  if (ready.length === 0)
    notYet(`${intent.to ?? 'No other node'} is ${intent.to ? 'not ' : ''}ready in Kubernetes.`)
  // A cordoned node may be about to leave, whatever the pods tolerate.
  const open = ready.filter(
    ({ taints }) => intent.to || !taints.some(({ key }) => key.endsWith('/unschedulable')),
  )
  const fitting = open.filter((node) =>
    pods.length === 0 && !intent.to ? node.taints.length === 0 : pods.every((pod) => pod.fits(node, nodes)),
  )
  const holds = ({ id }: Peer): number =>
    Number(
      survey.copies.some(({ holder, catalog }) => holder === id && catalog.claim === subjects[0]?.origin),
    )
  const [best] = others
    .filter(({ name }) => fitting.some((node) => node.name === name))
    .toSorted((a, b) => holds(b) - holds(a) || b.spareBytes - a.spareBytes)
  if (best) return best
  throw failure(
    `its pods cannot run on ${intent.to ?? 'any other node'}`,
    'Check their node selector and affinity, and the taints and cordons of the nodes.',
  )
}
