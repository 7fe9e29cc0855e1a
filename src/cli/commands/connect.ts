import { once } from 'node:events'
import type { ConnectEvent } from '../../client/connect/connect.ts'
import { isNodeId } from '../../core/model/ids.ts'
import { nodeDomain } from '../../core/model/node-names.ts'
import { splitRelays, uniqueRelays } from '../../core/model/relay.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { type Command, type Invocation, timeFlag } from '../command.ts'
import { givenToken, tokenFlags } from '../given-token.ts'
import { passphraseOf, signingFlags } from '../operator-key.ts'
import { relayFlag, relaysOf } from '../relay-flag.ts'
import { reportExposure } from '../report-exposure.ts'
import { peersOf } from './token.ts'

export const connectCommands: readonly Command[] = [
  {
    path: ['connect'],
    summary: 'Reach a site behind NAT from this computer',
    description: `Connects on the LAN, through a relay or to a given node, proves the operator key, and keeps running. Meanwhile
\`muster --host NODE.${nodeDomain}\`, kubectl and ssh reach the nodes. It needs no root, and this computer does not
become a node. Its socket, kubeconfig and ssh_config are in $XDG_RUNTIME_DIR/muster-connect, or else in
~/.cache/muster-connect; for a second site at the same time, set $MUSTER_CONNECT_DIRECTORY and --api-port.`,
    flags: {
      ...tokenFlags,
      ...signingFlags,
      ...relayFlag,
      peer: {
        group: 'Network',
        type: 'string',
        value: 'ADDRESS',
        multiple: true,
        summary: 'host or host:port of a reachable node that the token does not name',
      },
      node: {
        group: 'Network',
        type: 'string',
        value: 'ID',
        summary: 'trust only the node with this id to name the others',
      },
      'api-port': {
        type: 'string',
        value: 'PORT',
        default: '16443',
        summary: 'local port of the Kubernetes API',
      },
      timeout: timeFlag('60s', 'how long the first connection may take'),
    },
    examples: [
      'muster connect',
      'muster connect --token-file site.token --operator-key muster-operator.key --peer 203.0.113.7',
    ],
    run: connect,
  },
  {
    path: ['connect', 'stdio'],
    hidden: true,
    summary: "Join stdin and stdout to a node's SSH server, as a ProxyCommand",
    positionals: [{ name: 'DIRECTORY' }, { name: 'HOST' }],
    examples: [`muster connect stdio ~/.cache/muster-connect node-1.${nodeDomain}`],
    run: async ({ words: [directory = '', host = ''], terminal, signal }) => {
      const { openThrough } = await import('../../client/connect/local-socket.ts')
      const stream = await openThrough(directory, 'ssh', host, signal)
      terminal.stdin.pipe(stream).pipe(terminal.stdout, { end: false })
      await Promise.race(['end', 'close'].map((event) => once(stream, event, { signal }))).catch(
        () => undefined,
      )
      terminal.stdin.unpipe(stream).pause()
      stream.destroy()
    },
  },
]

async function connect(invocation: Invocation): Promise<void> {
  const { flags, terminal, signal } = invocation
  const [keyPath, pinned] = [flags.text('operator-key'), flags.text('node')]
  if (keyPath === undefined) throw usage('pass the operator key with --operator-key FILE')
  if (pinned !== undefined && !isNodeId(pinned))
    throw usage('--node must be a whole node id, as in `muster get nodes -o wide`')
  const apiPort = wholeNumber('api-port', flags.text('api-port') ?? '', 0, 65_535)
  const timeoutMs = durationMs('timeout', flags.text('timeout') ?? '')
  const { token, config } = await givenToken(invocation)
  const inToken = splitRelays(token.bootstrapPeers)
  const peers = [
    ...(await peersOf(flags.texts('peer'))),
    ...(config?.discovery.staticPeers ?? []),
    ...inToken.peers,
  ]
  const relays = [...(await relaysOf(flags)), ...(config?.discovery.relays ?? []), ...inToken.relays]
  const dhtBootstrap = config?.discovery.publicDht?.bootstrap
  const { readOperatorKey } = await import('../../client/operator.ts')
  const { connectDirectory } = await import('../../client/connect/local-socket.ts')
  const { ignoreStreamFaults, runConnect } = await import('../../client/connect/connect.ts')
  reportExposure(terminal, keyPath, 'sign requests with it')
  const key = await (await readOperatorKey(keyPath)).open(() => passphraseOf(invocation, keyPath))
  process.on('uncaughtException', ignoreStreamFaults)
  const { isOwnCluster } = await import('../../client/folder/cluster.ts')
  const { isTokenOf } = await import('../../client/folder/config.ts')
  const { site } = invocation
  const folder = site && config?.token !== undefined && isTokenOf(site, config.token) ? site : undefined
  let isFirst = true
  await runConnect({
    token,
    subnetwork: config?.subnetwork,
    key,
    relays: uniqueRelays(relays),
    peers: [...new Set(peers)],
    dhtBootstrap,
    pinned,
    isWanted: folder && ((id, nodes) => isOwnCluster(folder, id, nodes)),
    environment: terminal.environment,
    directory: connectDirectory(terminal.environment),
    apiPort,
    timeoutMs,
    signal,
    onEvent: (event) => {
      // Names and reasons come from the nodes.
      terminal.stderr.write(textOf(event, isFirst).replaceAll(/[^\P{Cc}\n]/gu, '?'))
      isFirst &&= event.type !== 'connected'
    },
  })
}

function textOf(event: ConnectEvent, isFirst: boolean): string {
  if (event.type === 'waiting') return `waiting for ${event.message}\n`
  if (event.type === 'kubeconfig')
    return process.platform === 'win32'
      ? `  $env:KUBECONFIG = "${event.path}"\n`
      : `  export KUBECONFIG=${event.path}\n`
  const connected = `connected to ${event.name} (${event.node})\n`
  if (!isFirst) return connected
  return `${connected}Keep this running, and in another terminal:
  muster --host ${event.name}.${nodeDomain} get nodes
  ssh -F ${event.sshConfig} admin@${event.name}.${nodeDomain}
`
}
