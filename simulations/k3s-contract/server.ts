import { once } from 'node:events'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { balancerPort } from './balancer.ts'
import type { Passwords } from './bootstrap-data.ts'
import { reconcile } from './bootstrap-data.ts'
import { ensureAuthorities } from './certificates.ts'
import { runControllers } from './controllers.ts'
import type { Start } from './etcd.ts'
import { Etcd } from './etcd.ts'
import { balanceToApi, noteApi } from './etcd-only.ts'
import { fetchBootstrap, fetchMembers } from './join.ts'
import { runKubelet } from './kubelet.ts'
import { joinMembers } from './membership.ts'
import { StoredObjects } from './objects.ts'
import type { Options } from './options.ts'
import { secretOf } from './options.ts'
import { nodePassword, passwordFits } from './passwords.ts'
import { Fatal, log, loopback, runsPods, Shutdown, untilDone } from './process.ts'
import { finishReset, resetCluster } from './reset.ts'
import { linkKubeconfig, writeAccess, writeCertificates } from './server-files.ts'
import { followServing } from './serving.ts'
import { Store } from './store.ts'
import { createSupervisor } from './supervisor.ts'
import { parseToken } from './token.ts'
import { Components } from './upstream/components.ts'
import { ControlPlane } from './upstream/control-plane.ts'
import { runNode } from './upstream/node.ts'
import { ServedObjects } from './upstream/served-objects.ts'

/** Runs a server until `signal` aborts, in the order of k3s pkg/cluster/cluster.go and pkg/etcd/etcd.go. */
export async function runServer(options: Options, signal: AbortSignal): Promise<void> {
  const nodeName = options.one('node-name', hostname()).toLowerCase()
  const [nodeIp] = options.all('node-ip')
  if (nodeIp === undefined) throw new Fatal('node-ip is required: there is no default route to guess it from')
  const data = options.one('data-dir', '/var/lib/rancher/k3s')
  const tls = join(data, 'server/tls')
  const joinUrl = options.one('server')
  const resets = options.on('cluster-reset')
  if (resets && joinUrl !== '') {
    throw new Fatal(
      'cannot perform cluster-reset while server URL is set - remove server from configuration before resetting',
    )
  }
  const token = parseToken(await secretOf(options, 'token'), 'server')
  const agentToken = await secretOf(options, 'agent-token')
  const passwords: Passwords = {
    server: token.password,
    agent: agentToken === '' ? token.password : parseToken(agentToken, 'node').password,
  }
  const args = options.all('etcd-arg')
  const etcd = new Etcd({
    directory: join(data, 'server/db/etcd'),
    ...{ tls, nodeName, nodeIp, loopback, args },
  })
  etcd.handleTombstone(joinUrl)
  const resumes = etcd.hasData
  const joins = !resumes && joinUrl !== ''
  if (joins) await fetchBootstrap(joinUrl, token, options, tls)
  else if (resumes) log('info', 'Managed etcd cluster found on disk: cluster-init and server are ignored')
  else if (options.on('cluster-init') || resets) ensureAuthorities(tls)
  else
    throw new Fatal(
      'without cluster-init, server or data k3s uses SQLite, which is not part of this contract',
    )
  writeCertificates(data, nodeName, options)
  linkKubeconfig(options)
  if (resets) return resetCluster(etcd, data, passwords, options.one('cluster-reset-restore-path'), signal)
  const enrol = async (): Promise<Start> =>
    joins ? { joins: await joinMembers(etcd, () => fetchMembers(joinUrl, token)) } : {}
  await serve({ options, data, nodeName, nodeIp, passwords, etcd, enrol }, signal)
}

interface Prepared {
  readonly options: Options
  readonly data: string
  readonly nodeName: string
  readonly nodeIp: string
  readonly passwords: Passwords
  readonly etcd: Etcd
  /** Adds this server to etcd if it is new. */
  readonly enrol: () => Promise<Start>
}

/** Starts the supervisor, etcd, the API and the kubelet of a server that has its certificates. */
async function serve(server: Prepared, signal: AbortSignal): Promise<void> {
  const { options, data, nodeName, nodeIp, passwords, etcd } = server
  const failed = Promise.withResolvers<never>()
  // `failed` is awaited only later; until then its rejection must not end the process by itself.
  failed.promise.catch(() => undefined)
  const tls = join(data, 'server/tls')
  const store = new Store(etcd)
  const components = new Components(data, failed.reject)
  const upstream = runsPods ? new ControlPlane(data, options, components) : undefined
  const objects = upstream ? new ServedObjects(upstream.client) : new StoredObjects(store)
  const settings = options.shared()
  const api = { serves: false }
  const hasApi = !options.on('disable-apiserver')
  const supervisor = createSupervisor({ tls, passwords, settings, hasApi, etcd, store, objects, api })
  supervisor.once('error', (error) => failed.reject(new Fatal(error.message)))
  const host = process.env['K3S_CONTRACT_LOOPBACK'] === undefined ? '::' : nodeIp
  supervisor.listen({ host, port: 6443, reusePort: runsPods })
  const stop = new AbortController()
  const working = AbortSignal.any([signal, stop.signal])
  // A learner, a member without a quorum and one that was removed do not serve, and any member may stop doing so.
  const withEtcd = (action: () => Promise<void>): Promise<void> =>
    Promise.race([untilDone('Failed to test etcd connection', action, working), failed.promise])
  try {
    etcd.start(await server.enrol(), failed.reject)
    await withEtcd(async () => {
      await reconcile(store, data, passwords)
      await noteApi(store, nodeIp, hasApi)
    })
    if (signal.aborted) return
    etcd.noteServing()
    // The API server refuses its command line only once etcd is there.
    const refusal = options.refusalOf('kube-apiserver-arg')
    if (refusal !== '') throw new Shutdown(`apiserver exited: ${refusal}`)
    if (!hasApi) balanceToApi({ etcd, store, data, nodeIp }, working).catch(failed.reject)
    if (upstream) await Promise.race([upstream.start(working), failed.promise])
    await withEtcd(async () => {
      await finishReset(objects, data, nodeName)
      if (await passwordFits(objects, nodeName, nodePassword())) return
      log('warning', 'Deferred node password secret validation failed')
    })
    if (working.aborted) return
    api.serves = hasApi
    writeAccess(data, options, passwords)
    log('info', 'k3s is up and running')
    if (options.on('disable-agent'))
      return await Promise.race([failed.promise, once(signal, 'abort').then(() => undefined)])
    const url = `https://${loopback}:${hasApi ? 6_443 : balancerPort}`
    await Promise.race([
      failed.promise,
      runControllers(
        { objects, etcd, nodeName, nodeIp, clusterCidr: settings['cluster-cidr'], hasApi },
        working,
      ),
      followServing(tls, objects, supervisor, working),
      (runsPods ? runNode : runKubelet)({ nodeName, data, options, settings, components, api: url }, working),
      ...(upstream && hasApi ? [upstream.runAddons(working)] : []),
    ])
  } finally {
    stop.abort()
    api.serves = false
    supervisor.close()
    await components.stop()
    await etcd.stop()
  }
}
