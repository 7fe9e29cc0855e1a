import { tokenPrimitives } from '../adapters/crypto.ts'
import { plainNoise } from '../adapters/libp2p/index.ts'
import type { HandshakeKeys } from '../adapters/libp2p/index.ts'
import type { Hash } from '../core/model/ids.ts'
import { deriveKeys } from '../core/token/key-schedule.ts'

/**
 * The handshake keys for one network secret. The original secret uses plain Noise, as every release does. Each rotated
 * secret has its own handshake protocol, so that both peers know which secret they are proving.
 */
export function linkKeys(secret: Uint8Array, networkId: Hash): HandshakeKeys {
  const keys = deriveKeys(secret, tokenPrimitives)
  const isOriginal = keys.networkId === networkId
  return {
    discoveryTag: keys.discoveryTag,
    noiseProtocol: isOriginal ? plainNoise : `${plainNoise}/${keys.discoveryTag}`,
    noisePrologue: keys.prologue,
    rendezvous: Buffer.from(keys.rendezvous).toString('hex'),
    admissionKey: keys.admissionKey,
  }
}
