import { hostname } from 'node:os'
import { join } from 'node:path'
import { Balancer, balancerPort } from './balancer.ts'
import { agentCertificates, writeLeaf } from './certificates.ts'
import type { Leaf } from './certificates.ts'
import type { Answer } from './http.ts'
import { ask } from './http.ts'
import { runKubelet } from './kubelet.ts'
import type { Options, Settings } from './options.ts'
import { secretOf } from './options.ts'
import { nodePassword, passwordPath } from './passwords.ts'
import { Fatal, interruptible, log, loopback, read, runsPods, write } from './process.ts'
import { basicAuth, checkCa, parseToken } from './token.ts'
import { Components } from './upstream/components.ts'
import { runNode } from './upstream/node.ts'

/** How often the agent looks which servers there are. K3s watches them. */
const serversMs = 10_000

/** Runs an agent until `signal` aborts (k3s pkg/agent/run.go, pkg/agent/config). */
export async function runAgent(options: Options, signal: AbortSignal): Promise<void> {
  const server = options.one('server')
  if (server === '') throw new Fatal('--server is required')
  const data = options.one('data-dir', '/var/lib/rancher/k3s')
  const directory = join(data, 'agent')
  const nodeName = options.one('node-name', hostname()).toLowerCase()
  const token = parseToken(await secretOf(options, 'token'), 'node')
  const balancer = new Balancer(join(directory, 'etc/k3s-agent-load-balancer.json'), server)
  const proxy = balancer.listen()
  const api = `https://${loopback}:${balancerPort}`
  const headers = {
    authorization: basicAuth(token),
    'k3s-node-name': nodeName,
    'k3s-node-ip': options.all('node-ip').join(),
    'k3s-node-password': nodePassword(),
  }
  const supervisor = async (path: string, ca?: string): Promise<string> => {
    const answer = await ask(`${api}${path}`, ca === undefined ? {} : { ca, headers })
    if (answer.status === 200) return answer.body
    throw new Error(explain(answer))
  }
  /** Fetches what the kubelet needs. */
  const configure = async (): Promise<Settings> => {
    const ca = await supervisor('/cacerts')
    checkCa(token, ca)
    write(join(directory, 'server-ca.crt'), ca, 0o644)
    if (runsPods)
      write(join(directory, 'client-ca.crt'), await supervisor('/v1-k3s/client-ca.crt', ca), 0o644)
    for (const name of agentCertificates) {
      writeLeaf(join(directory, name), JSON.parse(await supervisor(`/v1-k3s/${name}.crt`, ca)) as Leaf)
    }
    balancer.learn(JSON.parse(await supervisor('/v1-k3s/apiservers', ca)) as readonly string[])
    return JSON.parse(await supervisor('/v1-k3s/config', ca)) as Settings
  }
  const follow = async (): Promise<void> => {
    while (!signal.aborted) {
      await interruptible(serversMs, signal)
      const ca = read(join(directory, 'server-ca.crt'))
      const servers = await supervisor('/v1-k3s/apiservers', ca).catch(() => '[]')
      balancer.learn(JSON.parse(servers) as readonly string[])
    }
  }
  const failed = Promise.withResolvers<never>()
  const components = new Components(data, failed.reject)
  try {
    const settings = await untilConfigured(configure, signal)
    if (settings === undefined) return
    const node = { nodeName, data, options, settings, components, api }
    await Promise.race([failed.promise, follow(), (runsPods ? runNode : runKubelet)(node, signal)])
  } finally {
    await components.stop()
    proxy.close()
  }
}

async function untilConfigured(
  configure: () => Promise<Settings>,
  signal: AbortSignal,
): Promise<Settings | undefined> {
  while (!signal.aborted) {
    try {
      return await configure()
    } catch (error) {
      if (error instanceof Fatal) throw error
      const reason = error instanceof Error ? error.message : String(error)
      log('info', `Waiting to retrieve agent configuration; server is not ready: ${reason}`)
      await interruptible(1_000, signal)
    }
  }
  return undefined
}

function explain({ status, body }: Answer): string {
  if (status !== 403) return body
  return `Node password rejected, duplicate hostname or contents of '${passwordPath()}' may not match server node-passwd entry, try enabling a unique node name with the --with-node-id flag`
}
