import type { Etcd } from './etcd.ts'
import { Lease, retryMs } from './lease.ts'
import { describeServer, followDeletions, reportVoters } from './server-nodes.ts'
import { Learners } from './membership.ts'
import { NodeMonitor } from './node-monitor.ts'
import type { Objects } from './objects.ts'
import { carePasswords } from './passwords.ts'
import { movePods } from './pods.ts'
import { every, log, pollInterval, runsPods, scaled } from './process.ts'

export interface ControllersInit {
  readonly objects: Objects
  readonly etcd: Etcd
  readonly nodeName: string
  readonly nodeIp: string
  readonly clusterCidr: string
  /** A server without an API applies for neither lease. */
  readonly hasApi: boolean
}

/** How often the leader of etcd looks after the learners (k3s manageLearners). */
const learnersMs = 15_000

/** Runs what a server does beside answering, until `signal` aborts. Two leases say which server does what for all. */
export async function runControllers(init: ControllersInit, signal: AbortSignal): Promise<void> {
  const { objects, etcd, nodeName, nodeIp, clusterCidr, hasApi } = init
  const monitor = new NodeMonitor(objects, clusterCidr)
  const manager = new Lease(objects, runsPods ? 'k3s' : 'kube-controller-manager', nodeName, 15_000)
  const members = new Lease(objects, 'k3s-etcd', nodeName, 45_000)
  const learners = new Learners(etcd)
  const promotions = every(scaled(learnersMs, 250), signal, async () => {
    if (await learners.manage()) await reportVoters(objects, etcd)
  })
  const management = every(pollInterval(retryMs, 400), signal, async () => {
    if (!hasApi || !(await manager.hold())) {
      monitor.forget()
      return
    }
    const nodes = await objects.list('nodes')
    await carePasswords(objects, nodes)
    if (runsPods) return
    await monitor.look(nodes)
    await movePods(objects, nodes)
  })
  const removals = every(pollInterval(retryMs, 400), signal, async () => {
    if (members.isLost) {
      log('fatal', 'leaderelection lost for k3s-etcd')
      process.exit(1)
    }
    // A server that returns describes itself first. So a Node that is deleted names its new member.
    await describeServer(objects, nodeName, { name: etcd.name, address: nodeIp, hasApi })
    if (hasApi && (await members.hold())) await followDeletions(objects, etcd, await objects.list('nodes'))
  })
  await Promise.all([promotions, management, removals])
}
