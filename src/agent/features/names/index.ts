import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from '../../../components/index.ts'
import { announced } from '../../../core/model/level.ts'
import { isWitness, membersById } from '../../../core/model/member.ts'
import type { NameService } from '../../../core/model/node-names.ts'
import { nodeDomain, nodeNames } from '../../../core/model/node-names.ts'
import type { ClusterPlan } from '../../../core/model/plan.ts'
import type { NodeGlance } from '../../../core/node.ts'
import { isPresent, isReady } from '../../../core/planner/context.ts'
import { serversOf } from '../../../core/planner/evidence.ts'
import { errorText } from '../../../errors/index.ts'

const pollMs = 1_000

/** Other programs rewrite the hosts file and the ConfigMap, so both are checked again after so many polls. */
const checkEveryPolls = 30

/** What `NameController` needs. */
export interface NameControllerInit {
  readonly service: NameService
  /** False: names that were published before are removed. */
  readonly isEnabled: boolean
  readonly view: () => NodeGlance
  readonly logger: Pick<Logger, 'warn'>
}

/** Keeps `NODE.muster.internal` up to date on this machine and, on one of the servers, in the cluster's DNS. */
export class NameController {
  readonly #init: NameControllerInit
  readonly #failures = new Map<string, string | undefined>()

  constructor(init: NameControllerInit) {
    this.#init = init
  }

  /** Runs until the signal aborts. */
  async run(end: AbortSignal): Promise<void> {
    let done: { readonly hash: string; readonly isWriter: boolean } | undefined
    for (let polls = 0; !end.aborted; polls++) {
      const glance = this.#init.view()
      const now = { hash: glance.chain.hash, isWriter: isWriter(glance) }
      if (polls % checkEveryPolls === 0 || now.hash !== done?.hash || now.isWriter !== done.isWriter)
        await this.sync()
      done = now
      await sleep(pollMs, undefined, { ref: false })
    }
  }

  /** Never throws: a failure is logged once. */
  async sync(): Promise<void> {
    const { service, isEnabled, view } = this.#init
    const glance = view()
    const names = isEnabled ? nodeNames(glance.chain.newest?.plan, glance.membership.self) : []
    this.#report('on this node', await service.onNode(names).then(() => undefined, errorText))
    if (isWriter(glance)) this.#report('in pods', await service.inPods(names).catch(errorText))
  }

  #report(where: string, failure: string | undefined): void {
    if (failure !== undefined && failure !== this.#failures.get(where))
      this.#init.logger.warn(
        { reason: 'NodeNames' },
        `cannot update the names below ${nodeDomain} ${where}: ${failure}`,
      )
    this.#failures.set(where, failure)
  }
}

/** Whether this is the first ready server that knows of these names. */
function isWriter({ chain, membership }: NodeGlance): boolean {
  const plan = chain.newest?.plan
  if (plan?.header.phase !== 'active' || !hasCoreDns(plan)) return false
  const writer = serversOf(plan.body.assignments).find(({ nodeId }) => {
    const member = membersById(membership).get(nodeId)
    return (
      isPresent(member) &&
      isReady(member) &&
      !isWitness(member.record) &&
      announced(member.record.facts.version).level > 2
    )
  })
  return writer?.nodeId === membership.self
}

function hasCoreDns({ body }: ClusterPlan): boolean {
  return !body.spec.k3s.disable.includes('coredns')
}
