import { rmSync, statfsSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { callRoute } from '../../api/call.ts'
import type { PeerItem, PeerList } from '../../api/resources.ts'
import { tokenPrimitives } from '../wiring/boot.ts'
import { readConfig } from '../../config/index.ts'
import type { AgentHealth, HealthObservation, MountHealth } from '../model/health.ts'
import { systemPaths } from '../model/layout.ts'
import type { MountPoint } from '../model/mount-points.ts'
import { relayName } from '../../core/model/relay.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import { parseToken } from '../../core/token/text.ts'
import { machineMarks } from '../../system/machine-marks.ts'
import { readMount } from '../install/mounted.ts'
import { placedSources } from './gather-config.ts'
import { observeNetwork } from './observe-network.ts'
import { exists, readIfThere, under } from './rooted-files.ts'

/** Partitions that must be mounted and writable when installed. The boot partition is checked without writing. */
const writablePartitions: readonly MountPoint[] = [systemPaths.config, systemPaths.persistent]

/** Directories on them that must be writable as well. */
const writablePaths: readonly string[] = ['/var/lib/muster', '/var/lib/rancher']

/** Longest wait for an answer of the agent. On a small machine, it shares the processor with a starting k3s. */
const answerTimeoutMs = 30_000

/** How many peers are tried if none is connected. One that answers is enough. */
const probedPeersMax = 96
const probeTimeoutMs = 1_000

/** Observes the machine once. What is not healthy is part of the result, and nothing throws for it. */
export async function observeHealth(root: string, socketPath: string): Promise<HealthObservation> {
  return {
    configured: isConfigured(root),
    mounts: [
      ...(await Promise.all(
        writablePartitions.map(async (path) => ({
          ...tryToWrite(root, path),
          ...(await faultOf(root, path)),
        })),
      )),
      ...writablePaths.map((path) => tryToWrite(root, path)),
      await observeBootPartition(root),
    ],
    sshd: isSshdUp(root),
    wallClock: Date.now(),
    ...observeNetwork(root),
    agent: await queryAgent(socketPath),
    refusal: readIfThere(root, machineMarks.imageRefused) || undefined,
  }
}

/** With a configuration that it does not accept, sshd does not start. */
function isSshdUp(root: string): boolean {
  const pid = readIfThere(root, '/run/sshd.pid')?.trim() ?? ''
  return /^\d+$/.test(pid) && exists(root, `/proc/${pid}`)
}

/** Whether an agent could run with the configuration of this boot. It needs a valid token. */
function isConfigured(root: string): boolean {
  const { config } = readConfig(placedSources(root), 'machine')
  const text = config?.token ?? (config?.tokenFile === undefined ? '' : readIfThere(root, config.tokenFile))
  return text !== undefined && parseToken(text.trim(), tokenPrimitives).ok
}

async function faultOf(root: string, path: MountPoint): Promise<Pick<MountHealth, 'fault'>> {
  const { fault } = await readMount(root, path)
  return { fault }
}

function tryToWrite(root: string, path: string): MountHealth {
  const probe = under(root, `${path}/.muster-health`)
  try {
    writeFileSync(probe, 'x', { flush: true })
    rmSync(probe)
    const { bavail, blocks } = statfsSync(under(root, path))
    return { path, fault: '', writable: true, freeShare: blocks === 0 ? 1 : bavail / blocks }
  } catch (error) {
    // A full disk also refuses to be written, but it counts as writable without free space.
    const full = (error as NodeJS.ErrnoException).code === 'ENOSPC'
    return { path, fault: '', writable: full, freeShare: 0 }
  }
}

/** Writes nothing, because FAT has no journal. Only an upgrade needs free space there, and checks it itself. */
async function observeBootPartition(root: string): Promise<MountHealth> {
  const path = systemPaths.esp
  const { fault, readOnly } = await readMount(root, path)
  return { path, fault, writable: exists(root, path) && !readOnly, freeShare: 1 }
}

async function queryAgent(socketPath: string): Promise<AgentHealth | undefined> {
  const options = { timeoutMs: answerTimeoutMs }
  try {
    const [status, members, peers] = await Promise.all([
      callRoute(socketPath, 'GET /v1/status', undefined, options),
      callRoute(socketPath, 'GET /v1/members', undefined, options),
      callRoute(socketPath, 'GET /v1/peers', undefined, options),
    ])
    const servers = members.items.filter(({ role }) => role === 'control-plane')
    const connected = peers.items.filter((peer) => peer.connected).map(({ nodeId }) => nodeId)
    return {
      connected,
      answering: connected.length > 0 ? [] : await listeningPeers(peers.items.slice(0, probedPeersMax)),
      answeringRelays: connected.length > 0 ? [] : await listeningRelays(peers.relays ?? []),
      k3sReady: status.conditions.some(({ type, status: state }) => type === 'K3sReady' && state === 'true'),
      conditions: status.conditions,
      servers: servers.length,
      serversAlive: servers.filter(({ liveness }) => liveness === 'alive').length,
      waiting: status.waiting[0]?.message ?? '',
    }
  } catch {
    return undefined
  }
}

/** Ids of the peers where something listens: they are switched on and can be reached. */
async function listeningPeers(peers: readonly PeerItem[]): Promise<readonly string[]> {
  const listen = await Promise.all(
    peers.map(({ endpoint }) =>
      isListening(multiaddrHost(endpoint), Number(/\/tcp\/(\d+)/.exec(endpoint)?.[1])),
    ),
  )
  return peers.filter((_, index) => listen[index]).map(({ nodeId }) => nodeId)
}

/** Names of the relays where something listens, unless the agent is connected to one. */
async function listeningRelays(relays: NonNullable<PeerList['relays']>): Promise<readonly string[]> {
  if (relays.some(({ connected }) => connected)) return []
  const listen = await Promise.all(relays.map(({ host, port }) => isListening(host, port)))
  return relays.filter((_, index) => listen[index]).map(relayName)
}

function isListening(host: string | undefined, port: number): Promise<boolean> {
  if (host === undefined || Number.isNaN(port)) return Promise.resolve(false)
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: probeTimeoutMs })
    const end = (isThere: boolean) => (): void => {
      socket.destroy()
      resolve(isThere)
    }
    socket.on('connect', end(true)).on('timeout', end(false)).on('error', end(false))
  })
}
