import { tokenPrimitives } from '../adapters/crypto.ts'
import type { OperatorKey } from '../adapters/crypto/operator-key.ts'
import { signRequest } from '../adapters/crypto/operator-key.ts'
import type { OperatorClient } from '../adapters/libp2p/operator-client.ts'
import { startOperatorClient } from '../adapters/libp2p/operator-client.ts'
import { connectClaim } from '../core/model/connect.ts'
import type { RelayAddress } from '../core/model/relay.ts'
import { keysOf } from '../core/token/key-schedule.ts'
import { relayKeyOf } from '../core/token/relay-key.ts'
import type { NetworkToken } from '../core/token/token.ts'
import { eraseClaim } from '../core/model/installer.ts'
import type { Environment } from '../system/proxy.ts'
import { linkKeys } from './link-keys.ts'
import { subnetworkSecret } from './subnetwork.ts'

export { KeyRefused, TokenRefused } from '../adapters/libp2p/operator-client.ts'
export type { OperatorClient, OperatorSession } from '../adapters/libp2p/operator-client.ts'
export { ignoreStreamFaults } from '../adapters/libp2p/stream-fault.ts'

export interface ConnectInit {
  readonly token: NetworkToken
  /** `p2p.network_id` of the configuration. The cluster may ignore it. */
  readonly subnetwork: string | undefined
  readonly key: OperatorKey
  readonly relays: readonly RelayAddress[]
  /** Servers of the public DHT, if the site uses it. */
  readonly dhtBootstrap?: readonly string[] | undefined
  readonly environment: Environment
}

/** The composition root of `muster connect`. */
export function openOperatorClient({
  token,
  subnetwork = '',
  key,
  relays,
  dhtBootstrap,
  environment,
}: ConnectInit): Promise<OperatorClient> {
  const keys = keysOf(token, tokenPrimitives)
  return startOperatorClient({
    handshakes: [...new Set([subnetwork, ''])].map((id) =>
      linkKeys(subnetworkSecret(token.secret, id), keys.networkId),
    ),
    relayKey: relayKeyOf(keys, tokenPrimitives),
    relays,
    dhtBootstrap,
    environment,
    prove: (challenge) =>
      signRequest(key.privateKeyText, connectClaim(keys.networkId, challenge), 'muster/connect/1'),
    signErase: (machine, disk) =>
      signRequest(key.privateKeyText, eraseClaim(keys.networkId, machine, disk), 'muster/erase/1'),
  })
}
