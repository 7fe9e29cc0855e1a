import type { ServicePort, ServicePorts } from '../../../core/model/service-ports.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { type PodNode, podNodesOf } from './nodes.ts'
import type { ServiceWatch } from './watch.ts'

const renewMs = 20_000

/** An agent that has just started has not heard from the other nodes yet. */
const startMs = 10_000

/** The Services that have pods both on nodes that are down and on others, with only the latter. */
export async function withoutDeadPods(
  ports: readonly ServicePort[],
  nodes: readonly Pick<PodNode, 'name' | 'isDown' | 'overlayAddress'>[],
  probe: Pick<ServicePorts, 'kubeletAnswers'>,
): Promise<readonly ServicePort[]> {
  const silent = nodes.filter(
    ({ name, isDown }) =>
      isDown && ports.some(({ endpoints }) => endpoints.some(({ node }) => node === name)),
  )
  // If only its agent has stopped, a node's pods still serve, and kube-proxy follows them more closely than we do.
  const answers = await Promise.all(silent.map(({ overlayAddress }) => probe.kubeletAnswers(overlayAddress)))
  const down = new Set(silent.flatMap(({ name }, at) => (answers[at] ? [] : name)))
  return ports.flatMap((port) => {
    const endpoints = port.endpoints.filter(({ node }) => !down.has(node))
    return port.isPlain && endpoints.length > 0 && endpoints.length < port.endpoints.length
      ? { ...port, endpoints }
      : []
  })
}

/** Keeps new connections from the pods of a dead node. Kubernetes needs half a minute for that, and quorum. */
export function serviceFailover(
  { glance, now, logger }: Uses<'glance' | 'now' | 'logger'>,
  ports: Pick<ServicePorts, 'reroute' | 'kubeletAnswers'>,
  watch: Pick<ServiceWatch, 'known'>,
): Controller {
  const startedAt = now()
  // The previous agent of this boot may have left rules.
  let applied = { text: watch.known === undefined ? '[]' : '', at: startedAt }
  const reconcile = async (): Promise<void> => {
    const current = glance()
    if (now() - startedAt < startMs || current.chain.newest?.plan.body.spec.k3s.flannelBackend === 'none')
      return
    const wanted = await withoutDeadPods(watch.known?.ports ?? [], podNodesOf(current), ports)
    const text = JSON.stringify(wanted)
    if (text === applied.text && (wanted.length === 0 || now() - applied.at < renewMs)) return
    await ports.reroute(wanted)
    if (text !== applied.text && wanted.length > 0)
      logger.info(
        { reason: 'ServiceFailover' },
        `Service ports that avoid the pods of unreachable nodes: ${wanted.length}`,
      )
    applied = { text, at: now() }
  }
  return { name: 'service-failover', everyMs: 1_000, failure: { reason: 'ServiceFailover' }, reconcile }
}
