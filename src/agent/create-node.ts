import { classOf } from './features/machines/disk-watch.ts'
import { uptime } from 'node:os'
import type { Components } from '../components/index.ts'
import { joinTicketOfVoucher } from '../components/vouchers.ts'
import { overlayDeviceName } from '../core/k3s/files.ts'
import { writeSystem } from '../core/model/rollout.ts'
import { ClusterNode } from '../core/node.ts'
import { overlayMtu, underlayMtuDefault } from '../core/overlay/mtu.ts'
import { errorText } from '../errors/index.ts'
import type { Uses } from './runtime/feature.ts'
import { bootstrapOf, specOf } from './token-config.ts'
import { bootstrapDelayOf } from './bootstrap-right.ts'

/** Drivers and cables can take this long after a boot. The agent starts without them. */
const linksUpWithinMs = 180_000

/** The muster OS boots unattended, perhaps slowly, and often before it is cabled. This counts from the agent's start. */
const cabledWithinMs = 600_000

/** Spanning tree blocks a new port for 30 s, and for 50 s after a change of topology. */
const heardWithinMs = 60_000

/** The core of this node, with what was read at the start. */
export async function createNode(
  components: Components,
  { root, config, token, keys, logger }: Uses<'root' | 'config' | 'token' | 'keys' | 'logger'>,
): Promise<ClusterNode> {
  // A failing disk does not prevent the start.
  const running = await components.installations?.running?.().catch((error: unknown): undefined => {
    logger.warn({ reason: 'SystemUnseen' }, errorText(error))
  })
  // An owner who sets a shorter delay knows that the network is quick.
  const isQuick = config.bootstrapDelayMs > 0 && config.bootstrapDelayMs < heardWithinMs
  const awaitsCable = components.installations !== undefined && !isQuick
  const delayMs = await bootstrapDelayOf({ root, config, token }, components.time.wallMs())
  const disks = components.machine?.disks
  return new ClusterNode({
    ...components,
    networkId: keys.networkId,
    prefix6: keys.prefix6,
    operatorKey: token.operatorKey,
    bootstrap: bootstrapOf(config, token),
    isBootstrapInToken: token.bootstrap !== undefined,
    bootstrapDelayMs: Math.max(delayMs, components.subnetwork?.listenMs ?? 0),
    listenMs: isQuick ? config.bootstrapDelayMs : heardWithinMs,
    linkWaitMs: awaitsCable ? cabledWithinMs : Math.max(0, linksUpWithinMs - uptime() * 1_000),
    ignoredNetworkId: components.subnetwork?.ignored,
    admission: config.admission,
    ...(config.voucher === undefined
      ? {}
      : { pass: joinTicketOfVoucher(config.voucher, keys.networkId, components.self) }),
    clock: components.time.wallMs() / 1_000,
    spec: specOf(config, token),
    isWitness: config.isWitness === true && config.k3s.enabled,
    disk: disks && classOf(disks.firstSyncMs ?? 0, disks.isCard),
    mayStretch: config.mayStretch === true,
    ...(running && { system: writeSystem(running) }),
    overlay: {
      device: overlayDeviceName,
      mtu: config.overlay.mtu ?? overlayMtu(underlayMtuDefault),
      port: components.overlayPort,
      publicKey: components.overlayKey,
    },
    now: components.time.now(),
  })
}
