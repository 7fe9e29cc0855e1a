import type { NodeId } from '../../../../core/model/ids.ts'
import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import type { Fault } from '../work.ts'
import type { Peers } from './peers.ts'
import type { FoundDirectory, Survey } from './survey.ts'

// Any node can report a directory, and anyone who may upload can sign a catalog. Data is used unasked only if something
// that a worker cannot write shows that its node had the volume.

/** `unproven` data may be genuine, as after a move that a restored etcd does not know. Only an operator can tell. */
export type Provenance = 'proven' | 'unproven' | 'refuted'

export interface Evidence {
  readonly peers: Pick<Peers, 'find' | 'banned'>
  readonly survey: Survey
  /** Undefined if the cluster has no such volume. */
  readonly volume: LocalVolume | undefined
}

/** Of a node's directory, or of one of its snapshots of it. */
export function provenanceOf(
  { node, directory, snapshot }: { node: NodeId; directory: string; snapshot?: string },
  { peers, survey, volume }: Evidence,
): Provenance {
  const copies = survey.copies.filter(({ isImported }) => !isImported)
  const holdersOf = (id?: string): readonly NodeId[] =>
    copies.flatMap(({ holder, catalog: { owner, snapshots } }) =>
      holder &&
      owner === node &&
      snapshots.some((one) => one.directory === directory && one.id === (id ?? one.id))
        ? holder
        : [],
    )
  const holders = holdersOf()
  const writer = volume?.writers?.[directoryOf(directory).generation]
  const isOtherNodes = writer !== undefined && writer !== node
  // A ban stops no upload, but what a node holds is from before it.
  if (peers.banned.includes(node) && holdersOf(snapshot).length === 0)
    return isOtherNodes || copies.some(({ catalog }) => catalog.volume === volume?.name)
      ? 'refuted'
      : 'unproven'
  // Each holder has checked with the cluster that the volume was on that node.
  const isWitnessed = new Set(holders).size > 1 || [node, ...holders].some((id) => peers.find(id)?.isServer)
  if (writer === node || isWitnessed) return 'proven'
  if (isOtherNodes) return 'refuted'
  const isNamed =
    volume && peers.find(volume.node)?.id === node && directoryOf(volume.path).name === directory
  return isNamed ? 'proven' : 'unproven'
}

/** What a node reports of such a directory. It confirms no later data, which may be the very reason why it is set aside. */
export const withdrawnFault: Fault = { detail: 'it was withdrawn before etcd was restored' }

/** What it reports of one that was replaced while it was away. */
export const unsavedFault: Fault = { detail: 'it may have writes that the current data lacks' }

/** Whether the node that the volume names has given it up, and no third node has it either. */
export function isHandedOver(found: FoundDirectory, { survey, volume }: Evidence): boolean {
  const others = survey.directories.filter(
    (one) => one.volume === found.volume && one.peer.id !== found.peer.id,
  )
  return (
    others.some(({ path, peer }) => path === volume?.path && peer.name === volume.node) &&
    others.every(({ stage, fault }) => stage !== 'live' && fault?.detail !== withdrawnFault.detail)
  )
}
