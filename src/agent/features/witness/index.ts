import { isWitness, membersById } from '../../../core/model/member.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import type { NodeGlance } from '../../../core/node.ts'
import { isPresent } from '../../../core/planner/context.ts'
import { serversOf } from '../../../core/planner/evidence.ts'
import type { Context, Feature } from '../../runtime/feature.ts'

/** Every write goes through etcd's leader, so a witness that is elected transfers the leadership to a full server. */
export function witnessFeature({ distribution, glance, logger }: Context): Feature {
  const { membership } = glance()
  const own = membersById(membership).get(membership.self)
  if (own === undefined || !isWitness(own.record)) {
    const message =
      'the role witness does not apply, because this node already is a server with an API. To apply it, reset the machine with `muster machine reset --level factory` (docs/guides/nodes.md)'
    logger.warn({ reason: 'WitnessDeferred' }, message)
    return {}
  }
  const reconcile = async (): Promise<void> => {
    const addresses = leaderCandidates(glance())
    if (addresses.length > 0) await distribution.handOver?.(addresses)
  }
  return { controllers: [{ name: 'witness', everyMs: 5_000, pausesFirst: true, reconcile }] }
}

/** Addresses of the servers that should lead etcd instead of this one: ready ones that are not about to restart. */
export function leaderCandidates({ chain, membership }: NodeGlance): readonly string[] {
  const body = chain.newest?.plan.body
  const servers = serversOf(body?.assignments ?? [])
  if (body === undefined || !servers.some(({ nodeId }) => nodeId === membership.self)) return []
  const leases = rolloutOf(body).turns
  return servers.flatMap(({ nodeId, address4 }) => {
    const member = membersById(membership).get(nodeId)
    const isFit = isPresent(member) && member.record.phase === 'k3s-ready' && !isWitness(member.record)
    return isFit && !leases.some((lease) => lease.nodeId === nodeId) ? [address4] : []
  })
}
