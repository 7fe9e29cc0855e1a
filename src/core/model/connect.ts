import type { Hash, NodeId, Signature } from './ids.ts'

// `muster connect`: an operator's computer reaches services of a node, without being a node itself.

/** All that it can reach. Each is on the node itself. */
export const tunnelTargets = ['agent', 'kubernetes', 'ssh'] as const
export type TunnelTarget = (typeof tunnelTargets)[number]

/** One connection: the identities that its handshake has proved, and a fresh nonce of the node. */
export interface ConnectChallenge {
  readonly node: NodeId
  readonly client: NodeId
  readonly nonce: Uint8Array
}

export interface ConnectProof {
  /** The operator's public key, in hex. */
  readonly signer: string
  readonly signature: Signature
}

/** What the operator key signs, under the label `muster/connect/1`. It opens that connection, and nothing else. */
export function connectClaim(networkId: Hash, { node, client, nonce }: ConnectChallenge): object {
  return { networkId, node, client, nonce }
}
