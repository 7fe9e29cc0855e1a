import { EtcdGateway } from '../../adapters/k3s/etcd-gateway.ts'
import { layoutUnder } from '../../adapters/k3s/layout.ts'

/** Makes another server the leader of etcd, if this machine is the leader. Never throws. */
export function handOverEtcdLead(root: string): Promise<void> {
  return new EtcdGateway(layoutUnder(root), '127.0.0.1').handOver()
}
