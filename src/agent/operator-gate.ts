import { once } from 'node:events'
import { connect } from 'node:net'
import type { OperatorGate } from '../components/index.ts'
import { apiPort } from '../core/k3s/files.ts'
import { connectClaim } from '../core/model/connect.ts'
import type { Crypto } from '../core/model/crypto.ts'
import type { Hash } from '../core/model/ids.ts'
import type { NodeGlance } from '../core/node.ts'
import { isTokenDelivered, refusalOf, trustOf } from '../core/model/trust.ts'

export interface OperatorGateInit {
  readonly networkId: Hash
  /** The operator key that the token names, or `none`. */
  readonly tokenKey: string
  readonly crypto: Pick<Crypto, 'verifyOperator'>
  readonly view: () => Pick<NodeGlance, 'chain'>
  readonly socketPath: string
}

/** Who may use `muster connect` on this node, and what they reach. */
export function operatorGate({
  networkId,
  tokenKey,
  crypto,
  view,
  socketPath,
}: OperatorGateInit): OperatorGate {
  const addresses = {
    agent: { path: socketPath },
    kubernetes: { host: '127.0.0.1', port: apiPort },
    ssh: { host: '127.0.0.1', port: 22 },
  }
  return {
    hasPlan: () => view().chain.newest !== undefined,
    refusal: ({ key, hasOldToken }) => {
      const source = view().chain.newest?.plan.body ?? { operatorKey: tokenKey }
      return refusalOf(trustOf(source), { key, hasOldToken: hasOldToken && isTokenDelivered(source) })
    },
    isGenuine: (challenge, { signer, signature }) =>
      crypto.verifyOperator(signer, 'muster/connect/1', connectClaim(networkId, challenge), signature),
    open: async (target) => {
      const socket = connect({ ...addresses[target], allowHalfOpen: true, noDelay: true })
      await once(socket, 'connect')
      return socket.on('error', () => undefined)
    },
  }
}
