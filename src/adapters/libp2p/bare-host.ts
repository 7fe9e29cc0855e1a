import type { Libp2p, Upgrader } from '@libp2p/interface'
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import { noise } from '@chainsafe/libp2p-noise'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { createLibp2p } from 'libp2p'
import { BoundedDatastore } from './bounded-datastore.ts'
import { plainNoise } from './handshakes.ts'
import { hostKey } from './host-key.ts'
import { muxer } from './host.ts'
import { noiseCrypto } from './noise-crypto.ts'
import type { NetworkLimits, NetworkLogger } from './settings.ts'
import { libp2pLogger } from './settings.ts'

export interface BareHost {
  readonly libp2p: Libp2p
  readonly upgrader: Upgrader
}

/** A libp2p host without transports or services. It encrypts and multiplexes the connections that it is handed. */
export async function startBareHost(
  seed: Uint8Array,
  handshakes: readonly { readonly noisePrologue: Uint8Array; readonly noiseProtocol?: string }[],
  limits: NetworkLimits,
  logger: NetworkLogger,
): Promise<BareHost> {
  const privateKey = hostKey(seed)
  const libp2p = await createLibp2p({
    logger: libp2pLogger(logger),
    privateKey,
    datastore: new BoundedDatastore(peerIdFromPrivateKey(privateKey)),
    connectionEncrypters: handshakes.map(
      ({ noisePrologue: prologueBytes, noiseProtocol: protocol = plainNoise }) =>
        (components: NoiseComponents) =>
          Object.assign(noise({ prologueBytes, crypto: noiseCrypto })(components), { protocol }),
    ),
    streamMuxers: [muxer(limits)],
    connectionManager: {
      maxConnections: limits.connectionsMax,
      inboundConnectionThreshold: limits.inboundPerSecondMax,
      maxIncomingPendingConnections: limits.inboundPendingMax,
      inboundUpgradeTimeout: limits.handshakeTimeoutMs,
      inboundStreamProtocolNegotiationTimeout: limits.handshakeTimeoutMs,
      reconnectRetries: 0,
    },
    connectionMonitor: { enabled: false },
    services: { parts: ({ upgrader }: { upgrader: Upgrader }) => ({ upgrader }) },
  })
  return { libp2p, upgrader: libp2p.services.parts.upgrader }
}
