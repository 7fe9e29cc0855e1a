import { once } from 'node:events'
import { connect } from 'node:net'
import { parseDocument } from 'yaml'
import { callRoute } from '../../api/call.ts'
import { apiPort } from '../../core/k3s/files.ts'
import { localKubeconfig } from './local-kubeconfig.ts'
import type { SiteSocket } from './site-socket.ts'

/** The default of `muster connect --api-port`. */
const connectPort = 16_443
const probeMs = 3_000

/**
 * Points a server's kubeconfig at the best address that this computer reaches: the servers' shared one, that of one
 * server, or else `muster connect`. The note says what kubectl depends on, if anything.
 */
export async function reachableKubeconfig(
  socket: Pick<SiteSocket, 'path' | 'connect' | 'servers' | 'name'>,
  original: string,
): Promise<{ readonly kubeconfig: string; readonly note: string }> {
  const local = localKubeconfig(original, socket.name, connectPort)
  const { apiAddress } = await callRoute(socket, 'GET /v1/status')
  const servers = await socket.servers()
  if (apiAddress !== undefined && servers.length > 0 && (await hasApi(apiAddress.address)))
    return { kubeconfig: pointedAt(local, apiAddress.address), note: '' }
  const responds = await Promise.all(servers.map(({ address }) => hasApi(address)))
  const server = servers[responds.indexOf(true)]
  if (server === undefined) {
    const note =
      'This computer cannot reach the Kubernetes API directly. Keep `muster connect` running while you use kubectl: it picks a server that works.'
    return { kubeconfig: local, note }
  }
  const remedy =
    apiAddress === undefined
      ? `For an address that survives the loss of a server, ${servers.length < 2 ? 'run three servers, ' : ''}set \`muster.k3s.api_address\` to a free address of the LAN and run \`muster config apply\`.`
      : `The servers' shared address ${apiAddress.address} does not respond.`
  const note = `kubectl talks to the server ${server.name} (${server.address}). If that goes down or changes its address, run this command again. ${remedy}`
  return { kubeconfig: pointedAt(local, server.address), note }
}

/** The certificate lacks the LAN's addresses. It has `kubernetes`, which unlike `localhost` no kubelet's has. */
function pointedAt(kubeconfig: string, address: string): string {
  const document = parseDocument(kubeconfig)
  const cluster = ['clusters', 0, 'cluster']
  document.setIn(
    [...cluster, 'server'],
    `https://${address.includes(':') ? `[${address}]` : address}:${apiPort}`,
  )
  document.setIn([...cluster, 'tls-server-name'], 'kubernetes')
  return document.toString({ lineWidth: 0 })
}

async function hasApi(host: string): Promise<boolean> {
  const socket = connect({ host, port: apiPort }).on('error', () => undefined)
  return once(socket, 'connect', { signal: AbortSignal.timeout(probeMs) })
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}
