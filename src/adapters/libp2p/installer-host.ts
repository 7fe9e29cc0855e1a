import { once } from 'node:events'
import { createServer } from 'node:net'
import type { Socket } from 'node:net'
import { multiaddr } from '@multiformats/multiaddr'
import type { InstallerStatus } from '../../core/model/installer.ts'
import { endpointsMax } from '../../core/model/limits.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import type { Environment } from '../../system/proxy.ts'
import { drawSession } from './admission.ts'
import type { BareHost } from './bare-host.ts'
import { startBareHost } from './bare-host.ts'
import { Beacon } from './beacon.ts'
import { connectionOf } from './duplex.ts'
import { tcpEndpoint } from './endpoints.ts'
import type { EraseRequest } from './installer-protocol.ts'
import { answerOperator, installerKeys, installerProtocol } from './installer-protocol.ts'
import { ownEndpoints, OwnLinks } from './interfaces.ts'
import { Mdns } from './mdns.ts'
import type { OperatorGate } from './operator-sessions.ts'
import { OperatorSessions } from './operator-sessions.ts'
import type { HandshakeKeys, NetworkLogger } from './settings.ts'
import { defaultLimits as limits, libp2pLogger } from './settings.ts'

/** Not the agents' port: nodes go on dialling the address of a machine that is being reinstalled. */
const installerPort = 4_713

/** A live system only answers. */
const mdnsIntervals = { queryMs: 3_600_000, answerMs: 200 }

export interface InstallerHostInit {
  readonly identitySeed: Uint8Array
  readonly keys: HandshakeKeys
  readonly relayKey: Uint8Array
  readonly discovery: { readonly beacon: boolean; readonly mdns: boolean }
  readonly relays: readonly RelayAddress[]
  readonly environment: Environment
  readonly logger: NetworkLogger
  readonly gate: OperatorGate
  readonly respond: (erase: EraseRequest | null) => InstallerStatus | string
}

/** A live system on the network. It serves operators, and never talks to a node. */
export async function startInstallerHost(init: InstallerHostInit): Promise<AsyncDisposable> {
  const { identitySeed, keys, logger } = init
  await using cleanup = new AsyncDisposableStack()
  const host = await startBareHost(identitySeed, [keys], limits, logger)
  cleanup.defer(async () => host.libp2p.stop())
  await serveOperators(host, init)
  const server = createServer(
    { noDelay: true },
    (socket) => void accept(host, socket, logger).catch(() => socket.destroy()),
  )
  await once(server.listen(installerPort), 'listening')
  cleanup.defer(() => void server.close())
  cleanup.defer(answerSearches(host.libp2p.peerId.toString(), init))
  for (const address of init.relays) {
    const { RelayClient } = await import('./relay-client.ts')
    const end = { upgrader: host.upgrader, limits }
    const unheard = { found: () => undefined, changed: () => undefined }
    const relay = new RelayClient({ ...init, ...unheard, address, limits, end, role: 'installer' })
    relay.start()
    cleanup.defer(() => relay.stop())
  }
  return cleanup.move()
}

async function serveOperators(
  { libp2p }: BareHost,
  { logger, gate, respond }: InstallerHostInit,
): Promise<void> {
  const sessions = new OperatorSessions({
    limits,
    logger,
    hasCurrentToken: () => true,
    claimed: () => undefined,
  })
  sessions.serve(gate)
  await sessions.start(libp2p)
  await libp2p.handle(installerProtocol, async (stream, connection) => {
    if (!sessions.has(connection)) throw new Error('not an operator')
    await answerOperator(stream, respond)
  })
  libp2p.addEventListener('connection:open', ({ detail: connection }) => {
    const check = (): unknown => sessions.has(connection) || connection.abort(new Error('not an operator'))
    setTimeout(check, limits.admissionTimeoutMs).unref()
  })
}

async function accept({ upgrader }: BareHost, socket: Socket, logger: NetworkLogger): Promise<void> {
  const { remoteAddress = '', remotePort = 0 } = socket.on('error', () => undefined)
  const remoteAddr = multiaddr(tcpEndpoint(remoteAddress.replaceAll(/^::ffff:|%.*/g, ''), remotePort))
  const log = libp2pLogger(logger).forComponent('installer')
  await upgrader.upgradeInbound(connectionOf(socket, { remoteAddr, direction: 'inbound', log }), {
    signal: AbortSignal.timeout(limits.handshakeTimeoutMs),
  })
}

/** Follows the machine's links, which may come up later. Returns a function that stops it. */
function answerSearches(self: string, { keys, discovery, logger }: InstallerHostInit): () => Promise<void> {
  const { admissionKey, discoveryTag } = installerKeys(keys)
  const links = new OwnLinks({})
  const ignore = (): void => undefined
  const beacon = new Beacon({
    self,
    session: drawSession(),
    port: installerPort,
    admissionKeys: [admissionKey],
    onFound: ignore,
    onError: ignore,
  })
  const mdns = new Mdns({
    tag: () => discoveryTag,
    addresses: () =>
      ownEndpoints(links.scan, installerPort, endpointsMax).map((each) => multiaddr(`${each}/p2p/${self}`)),
    onFound: ignore,
    logger,
  })
  const update = (): void => {
    if (links.rescan()) mdns.restart().catch(ignore)
    if (discovery.beacon) beacon.update(links.scan)
  }
  if (discovery.mdns) mdns.setIntervals(mdnsIntervals).catch(ignore)
  update()
  const timer = setInterval(update, limits.linkScanMs)
  return () => {
    clearInterval(timer)
    beacon.stop()
    return mdns.stop()
  }
}
