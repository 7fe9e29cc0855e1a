import { isWitness, membersById } from '../../../core/model/member.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import type { PodFinding, ProbePod, ReadyNode } from '../../../core/model/pod-ports.ts'
import type { NodeView } from '../../../core/node.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { podConditions } from '../../../core/status/pods.ts'
import { errorText } from '../../../errors/index.ts'
import type { Uses } from '../../runtime/feature.ts'

/** Time between two checks while pods work. Otherwise every tick checks. */
const intervalMs = 10_000

/** A node stays ready through a shorter failure, such as the restart of a CoreDNS pod. */
const graceMs = 15_000

/** After k3s is ready, images may still have to be pulled, and CoreDNS has to start. */
const startingMs = 120_000

const pending: PodFinding = { kind: 'failed', check: 'PodsStart', detail: 'it has not been checked' }

type View = Pick<NodeView, 'self' | 'own' | 'chain' | 'membership' | 'k3sObservation'>

export interface PodHealthInit extends Uses<'now'> {
  readonly probe: ProbePod
  /** `muster.k3s.pod_checks` */
  readonly isEnabled: boolean
  readonly view: () => View
}

/** Checks that this node can start a pod, and that the pod can reach a Service and resolve a name. */
export class PodHealth {
  readonly #init: PodHealthInit
  #finding = pending
  #checkAt = 0
  #passedChecks = 0
  #failingSince: number | undefined
  #startingUntil: number

  constructor(init: PodHealthInit) {
    this.#init = init
    this.#startingUntil = init.now() + startingMs
  }

  conditions(view: View): readonly ConditionDraft[] {
    return podConditions(readyNodeOf(view) && this.#finding, this.#init.now() < this.#startingUntil)
  }

  /** Returns a function that says why pods fail, provided that they work now or have worked since. */
  watch(): () => string | undefined {
    const [wasWorking, passedBefore] = [isWorking(this.#finding), this.#passedChecks]
    return () => {
      const failed = this.conditions(this.#init.view()).find(({ status }) => status === 'false')
      return wasWorking || this.#passedChecks > passedBefore ? failed?.message.replace(/\.$/, '') : undefined
    }
  }

  /** Does what is due. Call it every few seconds, and not again before it resolves. */
  async tick(): Promise<void> {
    const { probe, view, now } = this.#init
    const target = readyNodeOf(view())
    if (target === undefined) {
      this.#checkAt = 0
      this.#startingUntil = now() + startingMs
      this.#finding = (await this.#prepare().catch(failureOf)) ?? pending
    } else if (now() >= this.#checkAt) {
      const check = async (): Promise<PodFinding> => (await this.#prepare()) ?? probe.check(target)
      this.#record(await check().catch(failureOf))
    }
  }

  /** Installs or removes the probe pod. Undefined if there is one to check. */
  async #prepare(): Promise<PodFinding | undefined> {
    const { probe, isEnabled, view } = this.#init
    let detail: string | undefined
    if (!isEnabled) detail = '`muster.k3s.pod_checks` is false'
    else if (isWitness(view().own)) detail = 'a witness runs none'
    else detail = await probe.install()
    if (detail === undefined) return undefined
    await probe.remove()
    return { kind: 'unchecked', detail }
  }

  #record(finding: PodFinding): void {
    const now = this.#init.now()
    if (finding.kind === 'failed') {
      this.#failingSince ??= now
      if (isWorking(this.#finding) && now - this.#failingSince < graceMs) return
    } else {
      if (isWorking(finding)) this.#passedChecks += 1
      this.#failingSince = undefined
      this.#checkAt = now + intervalMs
      this.#startingUntil = isWorking(finding) ? 0 : now + startingMs
    }
    this.#finding = finding
  }
}

/** Undefined unless k3s is ready on this node. */
export function readyNodeOf({ self, chain, membership, k3sObservation }: View): ReadyNode | undefined {
  const body = chain.newest?.plan.body
  const assignment = body && assignmentOf(body, self)
  if (body === undefined || assignment === undefined || k3sObservation?.ready !== true) return undefined
  const members = membersById(membership)
  const peers = body.assignments.filter(
    ({ nodeId }) => nodeId !== self && members.get(nodeId)?.liveness === 'alive',
  )
  return { name: assignment.name, spec: body.spec.k3s, peers: peers.map(({ name }) => name) }
}

function isWorking({ kind }: PodFinding): boolean {
  return kind === 'working' || kind === 'no-dns'
}

function failureOf(error: unknown): PodFinding {
  return { kind: 'failed', check: 'PodsStart', detail: errorText(error) }
}
