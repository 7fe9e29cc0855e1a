import type { AgentConfig } from './agent-config.ts'
import type { Statements } from './statements.ts'

/** TCP ports of k3s, and what listens there. */
const k3sPorts: Readonly<Record<number, string>> = {
  2_379: 'etcd',
  2_380: 'etcd',
  2_381: 'etcd',
  2_382: 'etcd',
  6_443: 'the Kubernetes API',
  6_444: 'the Kubernetes API',
  10_010: 'containerd',
  10_248: 'the kubelet',
  10_249: 'kube-proxy',
  10_250: 'the kubelet',
  10_256: 'kube-proxy',
  10_257: 'the controller manager',
  10_258: 'the cloud controller',
  10_259: 'the scheduler',
}

/** Refuses ports that two programs of a node would listen on. */
export function checkPorts({ listen, metrics, k3s }: AgentConfig, statements: Statements): void {
  const taken = k3s.enabled ? k3sPorts : {}
  const check = (path: string, port: number, owner: string | undefined): void => {
    if (owner !== undefined)
      statements.refuse(path, `port ${port} is used by ${owner}`, 'Choose another port.')
  }
  check('muster.listen.port', listen.port, taken[listen.port])
  if (metrics === undefined) return
  const { port } = metrics
  check('muster.metrics.listen', port, port === listen.port ? 'peer connections' : taken[port])
}
