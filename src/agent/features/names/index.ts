import { isWitness, membersById } from '../../../core/model/member.ts'
import { nodeDomain, nodeNames } from '../../../core/model/node-names.ts'
import type { NodeGlance } from '../../../core/node.ts'
import { isPresent, isReady } from '../../../core/planner/context.ts'
import { serversOf } from '../../../core/planner/evidence.ts'
import { errorText } from '../../../errors/index.ts'
import type { Context, Feature } from '../../runtime/feature.ts'

/** Other programs rewrite the hosts file and the ConfigMap, so both are checked again after so many passes. */
const checkEveryPasses = 30

/** Keeps `NODE.muster.internal` up to date on this machine and, on one of the servers, in the cluster's DNS. */
export function namesFeature({ kubernetes, config, glance, logger }: Context): Feature {
  const failures = new Map<string, string | undefined>()
  const report = (where: string, failure: string | undefined): void => {
    if (failure !== undefined && failure !== failures.get(where))
      logger.warn({ reason: 'NodeNames' }, `cannot update the names below ${nodeDomain} ${where}: ${failure}`)
    failures.set(where, failure)
  }
  let passes = 0
  let published = ''
  const reconcile = async (): Promise<void> => {
    const { chain, membership } = glance()
    const writes = isWriter({ chain, membership })
    if (passes++ % checkEveryPasses !== 0 && published === `${chain.hash} ${writes}`) return
    published = `${chain.hash} ${writes}`
    const names = config.hasNames === false ? [] : nodeNames(chain.newest?.plan, membership.self)
    report('on this node', await kubernetes.names.onNode(names).then(() => undefined, errorText))
    if (writes) report('in pods', await kubernetes.names.inPods(names).catch(errorText))
  }
  return { controllers: [{ name: 'names', everyMs: 1_000, reconcile }] }
}

/** Whether this is the first ready server that knows of these names. */
function isWriter({ chain, membership }: NodeGlance): boolean {
  const plan = chain.newest?.plan
  if (plan?.header.phase !== 'active' || plan.body.spec.k3s.disable.includes('coredns')) return false
  const writer = serversOf(plan.body.assignments).find(({ nodeId }) => {
    const member = membersById(membership).get(nodeId)
    return isPresent(member) && isReady(member) && !isWitness(member.record)
  })
  return writer?.nodeId === membership.self
}
