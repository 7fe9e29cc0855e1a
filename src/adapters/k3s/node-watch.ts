import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { exists } from '../../system/files.ts'
import { readPolled } from '../../system/polled-files.ts'
import type { KubeApi, KubeAnswer } from './kube-api.ts'
import type { K3sLayout } from './layout.ts'
import type { NodeJudgement } from './node-judgement.ts'
import { judgeNode } from './node-judgement.ts'

/**
 * A ready node stays ready for this long while the API is unreachable. Otherwise an etcd election, or a restart of the
 * only server, would flip the state of every node twice.
 */
const outageMsMax = 30_000

/** Asks the Kubernetes API whether this node is registered and its kubelet is reporting. */
export class NodeWatch {
  readonly #layout: K3sLayout
  readonly #api: Pick<KubeApi, 'ask'>
  /** The last judgement that the API gave of this run of k3s. */
  #last:
    | { readonly judgement: NodeJudgement; readonly pid: number | undefined; readonly atMs: number }
    | undefined
  /** The last process whose kubelet was seen reporting: a kubelet registers its Node only once. */
  #reportingPid: number | undefined

  constructor(layout: K3sLayout, api: Pick<KubeApi, 'ask'>) {
    this.#layout = layout
    this.#api = api
  }

  /**
   * @param pid the process of k3s: what was known of an earlier one no longer holds
   * @param nowMs the monotonic clock
   */
  async observe(
    as: 'server' | 'agent',
    pid: number | undefined,
    wallClock: Date,
    nowMs: number,
  ): Promise<NodeJudgement> {
    const last = this.#last?.pid === pid ? this.#last : undefined
    const judgement = await this.#query(as, wallClock)
    if (judgement === undefined) {
      if (last !== undefined && nowMs - last.atMs < outageMsMax) return last.judgement
      return { isReporting: false, isReady: false, blocker: 'no API server is responding' }
    }
    this.#last = { judgement, pid, atMs: nowMs }
    if (judgement.isReporting) this.#reportingPid = pid
    else if (judgement.isAbsent === true && pid !== undefined && this.#reportingPid === pid)
      return { ...judgement, blocker: 'its Node was deleted; restart k3s to register it again' }
    return judgement
  }

  /** Undefined if no API answers. */
  async #query(as: 'server' | 'agent', now: Date): Promise<NodeJudgement | undefined> {
    const name = await this.#nodeName()
    if (name === undefined)
      return { isReporting: false, isReady: false, blocker: 'no server has accepted this node yet' }
    const leases = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases'
    const [node, lease] = await Promise.all([
      this.#api.ask(as, { path: `/api/v1/nodes/${name}`, mayLag: true }),
      this.#api.ask(as, { path: `${leases}/${name}` }),
    ])
    if (!isAnswer(node) || !isAnswer(lease)) return undefined
    const refusal = [node, lease].find(({ status }) => status === 401 || status === 403)
    if (refusal !== undefined)
      return {
        isReporting: false,
        isReady: false,
        blocker: `the API server rejects its certificate (${refusal.status})`,
      }
    // k3s writes this file as soon as its node is registered, unless the network of the pods is not its own.
    const hasFlannel = await exists(join(this.#layout.agent, 'etc/flannel/net-conf.json'))
    return judgeNode({ node: objectIn(node), lease: objectIn(lease), now, hasFlannel })
  }

  /** The name under which k3s registers, whatever it was configured with: servers write it into this certificate. */
  async #nodeName(): Promise<string | undefined> {
    const text = await readPolled(join(this.#layout.agent, 'client-kubelet.crt'))
    // There is none yet, or k3s is writing it.
    return orElse(
      () => /^CN=system:node:(.+)$/m.exec(new X509Certificate(text ?? '').subject)?.[1],
      undefined,
    )
  }
}

/** Whether an API server answered, and etcd behind it. */
function isAnswer(answer: KubeAnswer | undefined): answer is KubeAnswer {
  return answer !== undefined && answer.status < 500 && answer.status !== 429
}

function objectIn({ status, body }: KubeAnswer): unknown {
  return status === 200 ? body : undefined
}
