import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from '../../../components/index.ts'
import { isWitness, membersById } from '../../../core/model/member.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import type { NodeGlance } from '../../../core/node.ts'
import { isPresent } from '../../../core/planner/context.ts'
import { serversOf } from '../../../core/planner/evidence.ts'
import type { Distribution } from '../../../core/ports.ts'

/** How often a witness checks whether it leads etcd. */
const checkIntervalMs = 5_000

/** What `runWitness` needs. */
export interface WitnessInit {
  readonly distribution: Pick<Distribution, 'handOver'>
  readonly view: () => NodeGlance
  readonly logger: Logger
}

/**
 * Runs on a node that is configured as a witness, until the signal aborts. Every write goes through etcd's leader, so a
 * witness that is elected transfers the leadership to a full server.
 */
export async function runWitness(
  { distribution, view, logger }: WitnessInit,
  end: AbortSignal,
): Promise<void> {
  const { membership } = view()
  const own = membersById(membership).get(membership.self)
  if (own === undefined || !isWitness(own.record)) {
    const message =
      'the role witness does not apply, because this node already is a server with an API. To apply it, reset the machine with `muster reset --level factory` (docs/operating.md)'
    return logger.warn({ reason: 'WitnessDeferred' }, message)
  }
  while (!end.aborted) {
    await sleep(checkIntervalMs, undefined, { ref: false })
    const addresses = leaderCandidates(view())
    if (addresses.length > 0 && !end.aborted) await distribution.handOver?.(addresses)
  }
}

/** Addresses of the servers that should lead etcd instead of this one: ready ones that are not about to restart. */
export function leaderCandidates({ chain, membership }: NodeGlance): readonly string[] {
  const body = chain.newest?.plan.body
  const servers = serversOf(body?.assignments ?? [])
  if (body === undefined || !servers.some(({ nodeId }) => nodeId === membership.self)) return []
  const { turns } = rolloutOf(body)
  return servers.flatMap(({ nodeId, address4 }) => {
    const member = membersById(membership).get(nodeId)
    const isFit = isPresent(member) && member.record.phase === 'k3s-ready' && !isWitness(member.record)
    return isFit && !turns.some((turn) => turn.nodeId === nodeId) ? [address4] : []
  })
}
