import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ConnectInit } from '../../components/connect.ts'
import { KeyRefused, openOperatorClient, TokenRefused } from '../../components/connect.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { nodeDomain } from '../../core/model/node-names.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import { listenForCommands, listenForKubectl } from './listeners.ts'
import { localKubeconfig } from './local-kubeconfig.ts'
import { proxyCommand } from './local-socket.ts'
import type { RemoteSiteInit } from './remote-site.ts'
import { nameOf, RemoteSite } from './remote-site.ts'

export { ignoreStreamFaults } from '../../components/connect.ts'

/** Pauses between two looks at the site. */
const [connectedPauseMs, retryPauseMs] = [3_000, 500]

/** A failure is reported only if it lasts this long: at the start, the relays are still connecting. */
const patienceMs = 2_000

export type ConnectEvent =
  | { readonly type: 'connected'; readonly node: NodeId; readonly name: string; readonly sshConfig: string }
  | { readonly type: 'kubeconfig'; readonly path: string }
  | { readonly type: 'waiting'; readonly message: string }

export interface ConnectOptions extends ConnectInit, RemoteSiteInit {
  readonly directory: string
  readonly isWanted?: RemoteSiteInit['isWanted']
  /** Local port of the Kubernetes API; 0 takes any free one. */
  readonly apiPort: number
  /** How long the first connection may take. After that, it is retried forever. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
  readonly onEvent: (event: ConnectEvent) => void
}

/** Keeps a site reachable from this computer until the signal aborts. Throws ERR_CONNECT, ERR_OPERATOR_KEY and ERR_PORT_IN_USE. */
export async function runConnect(options: ConnectOptions): Promise<void> {
  const { directory, signal, onEvent } = options
  await using cleanup = new AsyncDisposableStack()
  const client = cleanup.adopt(await openOperatorClient(options), (each) => each.stop())
  // Stopping ends the dials that are under way.
  signal.addEventListener('abort', () => void client.stop())
  const site = new RemoteSite(client, options)
  let lastMessage = ''
  const wait = (what: string, error: unknown): void => {
    const message = `${what}: ${errorText(error)}`
    if (message !== lastMessage && !signal.aborted) onEvent({ type: 'waiting', message })
    lastMessage = message
  }
  cleanup.use(await listenForCommands(directory, site))
  const { port } = cleanup.use(
    await listenForKubectl(options.apiPort, site, (error) => wait('the Kubernetes API', error)),
  )
  const write = (name: string, text: string): string => {
    const path = cleanup.adopt(join(directory, name), (each) => rmSync(each, { force: true }))
    writeFileSync(path, text, { mode: 0o600 })
    return path
  }
  const sshConfig = write('ssh_config', `Host *.${nodeDomain}\n  ProxyCommand ${proxyCommand(directory)}\n`)
  const startedAt = performance.now()
  let connectedAt: number | undefined
  let entry: NodeId | undefined
  let kubeconfig: string | undefined
  while (!signal.aborted) {
    try {
      const node = await site.refresh()
      const name = site.nodes.flatMap((each) => (each.nodeId === node ? [nameOf(each)] : [])).join()
      if (node !== entry) onEvent({ type: 'connected', node, name, sshConfig })
      entry = node
      connectedAt = performance.now()
    } catch (error) {
      entry = undefined
      if (error instanceof TokenRefused)
        throw new MusterError('ERR_CONNECT', { host: 'the site', detail: error.message })
      if (error instanceof KeyRefused)
        throw new MusterError('ERR_OPERATOR_KEY', { detail: 'it is not an operator key of this cluster' })
      const sinceMs = performance.now() - (connectedAt ?? startedAt)
      if (connectedAt === undefined && sinceMs >= options.timeoutMs)
        throw new MusterError('ERR_CONNECT', { host: 'the site', detail: errorText(error) }, { cause: error })
      if (sinceMs >= patienceMs) wait('a node', error)
    }
    if (entry !== undefined && kubeconfig === undefined) {
      try {
        kubeconfig = write('kubeconfig', localKubeconfig(await site.kubeconfig(), options.token.name, port))
        onEvent({ type: 'kubeconfig', path: kubeconfig })
      } catch (error) {
        wait('the kubeconfig', error)
      }
    }
    await sleep(entry === undefined ? retryPauseMs : connectedPauseMs, undefined, { signal }).catch(
      () => undefined,
    )
  }
}
