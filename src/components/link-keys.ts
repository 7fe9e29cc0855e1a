import { tokenPrimitives } from '../adapters/crypto.ts'
import { plainNoise } from '../adapters/libp2p/index.ts'
import type { HandshakeKeys } from '../adapters/libp2p/index.ts'
import type { Hash } from '../core/model/ids.ts'
import { deriveKeys } from '../core/token/key-schedule.ts'

/**
 * What a link needs of one secret of a network. The one that founded the network uses plain Noise, as every release
 * does; each later one has a handshake protocol of its own, so that both ends know which one they prove.
 */
export function linkKeys(secret: Uint8Array, networkId: Hash): HandshakeKeys {
  const keys = deriveKeys(secret, tokenPrimitives)
  const isFounding = keys.networkId === networkId
  return {
    discoveryTag: keys.discoveryTag,
    noiseProtocol: isFounding ? plainNoise : `${plainNoise}/${keys.discoveryTag}`,
    noisePrologue: keys.prologue,
    rendezvous: Buffer.from(keys.rendezvous).toString('hex'),
    admissionKey: keys.admissionKey,
  }
}
