import type { Chain } from '../consensus/chain.ts'
import { historyOf } from '../model/epoch.ts'
import type { MembershipView } from '../model/member.ts'
import type { OtherCluster } from './types.ts'

interface Sides {
  readonly chain: Chain
  /** The chains that peers follow instead. */
  readonly rivals: readonly Chain[]
  readonly membership: MembershipView
}

/** Another epoch of this node's cluster that goes on running, until an operator chooses between the two. */
export function otherEpochOf({ chain, rivals, membership }: Sides): OtherCluster | undefined {
  const header = chain.newest?.plan.header
  if (header === undefined) return undefined
  const { clusterId, epoch } = header
  const own = historyOf(header)
  const known = new Map(
    rivals.map(({ newest }) => [historyOf(newest!.plan.header), newest!.plan.header.epoch]),
  )
  const others = membership.members.flatMap(({ record, liveness }) => {
    const { clusterId: history } = record.plan
    const isOther = liveness === 'alive' && history !== own && history.startsWith(clusterId)
    // A node that is merely behind shows an earlier epoch too, but only until it has this node's plan.
    return isOther && (known.has(history) || 'apart' in record.specKeys) ? [record] : []
  })
  const history = others[0]?.plan.clusterId
  if (history === undefined) return undefined
  const theirs = known.get(history) ?? -1
  const holders = others.filter(({ plan }) => plan.clusterId === history).map(({ nodeId }) => nodeId)
  return {
    clusterId,
    holders,
    epoch: theirs > epoch || (theirs === epoch && history > own) ? 'later' : 'earlier',
  }
}
