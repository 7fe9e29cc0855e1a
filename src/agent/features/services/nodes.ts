import type { NodeId } from '../../../core/model/ids.ts'
import { isWitness, membersById } from '../../../core/model/member.ts'
import type { NodeGlance } from '../../../core/node/node-view.ts'
import { multiaddrHost } from '../../../core/overlay/path.ts'

export interface PodNode {
  readonly nodeId: NodeId
  readonly name: string
  readonly isServer: boolean
  readonly isDown: boolean
  readonly version: string
  readonly overlayAddress: string
  /** In the overlay and outside. */
  readonly addresses: readonly string[]
  readonly networks: readonly string[]
}

/** The nodes of an active cluster that can run pods. */
export function podNodesOf({ chain, membership }: NodeGlance): readonly PodNode[] {
  const plan = chain.newest?.plan
  if (plan?.header.phase !== 'active') return []
  const members = membersById(membership)
  return plan.body.assignments.flatMap(({ nodeId, name, role, address4, address6 }) => {
    const { record, liveness } = members.get(nodeId) ?? {}
    if ((record && isWitness(record)) || plan.body.access?.banned.includes(nodeId)) return []
    return {
      nodeId,
      name,
      isServer: role === 'control-plane',
      isDown: liveness !== 'alive',
      version: record?.facts.version ?? '',
      overlayAddress: address4,
      addresses: [
        address4,
        address6,
        ...(record?.endpoints ?? []).flatMap((endpoint) => multiaddrHost(endpoint) ?? []),
      ],
      networks: record?.facts.localNetworks ?? [],
    }
  })
}
