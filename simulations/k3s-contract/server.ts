import { once } from 'node:events'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { balancerPort } from './balancer.ts'
import type { Passwords } from './bootstrap-data.ts'
import { reconcile } from './bootstrap-data.ts'
import { ensureAuthorities } from './certificates.ts'
import { runControllers } from './controllers.ts'
import { Etcd } from './etcd.ts'
import { balanceToApi, noteApi } from './etcd-only.ts'
import { fetchBootstrap, fetchMembers } from './join.ts'
import { runKubelet } from './kubelet.ts'
import { joinMembers } from './membership.ts'
import { Objects } from './objects.ts'
import type { Options } from './options.ts'
import { secretOf } from './options.ts'
import { nodePassword, passwordFits } from './passwords.ts'
import { Fatal, interruptible, log, loopback, Shutdown } from './process.ts'
import { finishReset, resetCluster } from './reset.ts'
import { writeAccess, writeCertificates } from './server-files.ts'
import { followServing } from './serving.ts'
import { Store } from './store.ts'
import { createSupervisor } from './supervisor.ts'
import { parseToken } from './token.ts'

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
  writeCertificates(data, nodeName, [nodeIp, ...options.all('tls-san')])
  if (resets) return resetCluster(etcd, data, passwords, options.one('cluster-reset-restore-path'), signal)

  const store = new Store(etcd)
  const objects = new Objects(store)
  const critical = options.critical()
  const api = { serves: false }
  const hasApi = !options.on('disable-apiserver')
  const supervisor = createSupervisor({ tls, passwords, critical, etcd, store, objects, api })
  const failed = Promise.withResolvers<never>()
  // `failed` is awaited only at the end; until then its rejection must not end the process by itself.
  failed.promise.catch(() => undefined)
  supervisor.once('error', (error) => failed.reject(new Fatal(error.message)))
  supervisor.listen({ host: process.env['K3S_CONTRACT_LOOPBACK'] === undefined ? '::' : nodeIp, port: 6443 })
  const stop = new AbortController()
  const working = AbortSignal.any([signal, stop.signal])
  try {
    const start = joins ? { joins: await joinMembers(etcd, () => fetchMembers(joinUrl, token)) } : {}
    etcd.start(start, failed.reject)
    const prepare = async (): Promise<void> => {
      await reconcile(store, data, passwords)
      await finishReset(objects, data, nodeName)
      await noteApi(store, nodeIp, hasApi)
      if (await passwordFits(objects, nodeName, nodePassword())) return
      log('warning', 'Deferred node password secret validation failed')
    }
    await Promise.race([untilDone(prepare, working), failed.promise])
    if (signal.aborted) return
    etcd.noteServing()
    // The API server refuses its command line only once etcd is there.
    const refusal = options.refusalOf('kube-apiserver-arg')
    if (refusal !== '') throw new Shutdown(`apiserver exited: ${refusal}`)
    api.serves = hasApi
    writeAccess(data, options, passwords)
    log('info', 'k3s is up and running')
    const clusterCidr = critical['cluster-cidr'] ?? ''
    const flannelBackend = critical['flannel-backend'] ?? ''
    const port = hasApi ? 6_443 : balancerPort
    const kubelet = { nodeName, options, directory: join(data, 'agent'), api: `https://${loopback}:${port}` }
    if (options.on('disable-agent'))
      return await Promise.race([failed.promise, once(signal, 'abort').then(() => undefined)])
    await Promise.race([
      failed.promise,
      runControllers({ objects, etcd, nodeName, nodeIp, clusterCidr, hasApi }, working),
      ...(hasApi ? [] : [balanceToApi({ etcd, store, data, nodeIp }, working)]),
      followServing(tls, objects, supervisor, working),
      runKubelet({ ...kubelet, flannelBackend }, working),
    ])
  } finally {
    stop.abort()
    supervisor.closeAllConnections()
    supervisor.close()
    await etcd.stop()
  }
}

/**
 * Repeats something that needs etcd until it worked once. A learner, a member without a quorum and one that was removed do
 * not serve, and any member may stop doing so.
 */
async function untilDone(action: () => Promise<void>, signal: AbortSignal): Promise<void> {
  let reason = ''
  while (!signal.aborted) {
    try {
      await action()
      return
    } catch (error) {
      if (error instanceof Fatal) throw error
      const last = reason
      reason = error instanceof Error ? error.message : String(error)
      if (reason !== last) log('info', `Failed to test etcd connection: ${reason}`)
      await interruptible(1_000, signal)
    }
  }
}
