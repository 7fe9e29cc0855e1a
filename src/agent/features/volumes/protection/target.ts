import type { VolumeIntent } from '../../../../api/volume-resources.ts'
import type { ClaimingPod, TargetNode } from '../../../../components/volumes.ts'
import { notYet } from '../../../api/respond.ts'
import { failure } from '../work.ts'
import type { Peer } from './peers.ts'
import { isInPlace, type Subject } from './subjects.ts'
import type { Survey } from './survey.ts'

/** The node that has the data, else the volumes' own for a restore, else one that the pods fit, preferably a holder. */
export function chooseTarget(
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
  const fails = ({ hasFailingDisk }: Peer): number => Number(hasFailingDisk === true)
  const [best] = others
    .filter(({ name }) => fitting.some((node) => node.name === name))
    .toSorted((a, b) => fails(a) - fails(b) || holds(b) - holds(a) || b.spareBytes - a.spareBytes)
  if (best) return best
  throw failure(
    `its pods cannot run on ${intent.to ?? 'any other node'}`,
    'Check their node selector and affinity, and the taints and cordons of the nodes.',
  )
}
