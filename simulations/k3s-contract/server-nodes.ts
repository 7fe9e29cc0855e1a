import type { Etcd } from './etcd.ts'
import { nodeOf } from './etcd.ts'
import { removePeer } from './membership.ts'
import type { KubeObject, Objects } from './objects.ts'
import { conditionOf, placeOf, withConditions } from './objects.ts'
import { log } from './process.ts'

const finalizer = 'wrangler.cattle.io/managed-etcd-controller'
const etcdRole = 'node-role.kubernetes.io/etcd'
const controlPlaneRole = 'node-role.kubernetes.io/control-plane'
const nameAnnotation = 'etcd.k3s.cattle.io/node-name'
const addressAnnotation = 'etcd.k3s.cattle.io/node-address'

/** Writes the role of this server and the name of its member to its Node (k3s pkg/etcd/metadata_controller.go). */
export async function describeServer(
  objects: Objects,
  node: string,
  member: { readonly name: string; readonly address: string; readonly hasApi: boolean },
): Promise<void> {
  const place = { resource: 'nodes', name: node } as const
  const found = await objects.find(place)
  if (found === undefined) return
  const wanted = { [nameAnnotation]: member.name, [addressAnnotation]: member.address }
  const roles = member.hasApi ? [controlPlaneRole, etcdRole] : [etcdRole]
  const change = (old: KubeObject): KubeObject => {
    const { labels = {}, annotations = {} } = old.metadata
    const isDescribed =
      roles.every((role) => labels[role] === 'true') &&
      Object.entries(wanted).every(([annotation, value]) => annotations[annotation] === value)
    if (isDescribed) return old
    const metadata = {
      ...old.metadata,
      labels: { ...labels, ...Object.fromEntries(roles.map((role) => [role, 'true'])) },
      annotations: { ...annotations, ...wanted },
    }
    return { ...old, metadata }
  }
  await objects.update(place, change, found)
}

/**
 * Puts a finalizer on each Node. Once a Node is deleted, removes its member from etcd, and then the finalizer (k3s
 * pkg/etcd/member_controller.go). A server that removes itself cannot do the latter: its own etcd ended.
 */
export async function followDeletions(
  objects: Objects,
  etcd: Etcd,
  nodes: readonly KubeObject[],
): Promise<void> {
  for (const node of nodes) {
    const { finalizers = [], deletionTimestamp, labels = {}, annotations = {} } = node.metadata
    const isHeld = finalizers.includes(finalizer)
    const isDeleted = deletionTimestamp !== undefined
    if (isHeld !== isDeleted) continue
    const place = placeOf('nodes', node)
    if (isDeleted && labels[etcdRole] !== undefined) {
      const { [nameAnnotation]: name = '', [addressAnnotation]: address = '' } = annotations
      log('info', 'Removing etcd member from cluster due to node delete')
      await removePeer(etcd, name, address)
    }
    await objects.update(place, (old) => {
      const others = (old.metadata.finalizers ?? []).filter((each) => each !== finalizer)
      const metadata = { ...old.metadata, finalizers: isDeleted ? others : [...others, finalizer] }
      return { ...old, metadata }
    })
  }
}

/** Says of each server whether it votes. The leader of etcd does this when it looks after learners. */
export async function reportVoters(objects: Objects, etcd: Etcd): Promise<void> {
  const members = await etcd.members()
  for (const node of await objects.list('nodes')) {
    if (node.metadata.labels?.[etcdRole] === undefined) continue
    const member = members.find(({ name = '' }) => nodeOf(name) === node.metadata.name)
    const [status, reason] =
      member === undefined
        ? (['False', 'NotAMember'] as const)
        : member.isLearner === true
          ? (['False', 'MemberIsLearner'] as const)
          : (['True', 'MemberNotLearner'] as const)
    if (conditionOf(node, 'EtcdIsVoter')?.reason === reason) continue
    await objects.update(placeOf('nodes', node), (old) =>
      withConditions(old, [{ type: 'EtcdIsVoter', status, reason }]),
    )
  }
}
