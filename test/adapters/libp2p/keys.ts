// Readable keys for the hosts of these tests.
import type { HandshakeKeys } from '../../../src/adapters/libp2p/index.ts'
import { plainNoise } from '../../../src/adapters/libp2p/index.ts'

/** Keys of a secret that has a name (`secretNamed`). `admission` replaces the name in the admission key alone. */
export function keysOf(secret: Uint8Array, admission?: string): HandshakeKeys {
  const name = Buffer.from(secret).toString().replaceAll('\0', '')
  return {
    discoveryTag: `muster-${name}`,
    noiseProtocol: name.includes('-') ? `${plainNoise}/muster-${name}` : plainNoise,
    noisePrologue: Buffer.from(`prologue ${name}`),
    rendezvous: `rendezvous ${name}`,
    admissionKey: Buffer.from(`admission ${admission ?? name}`),
  }
}

/** The relay key of a secret that has a name. */
export function relayKeyNamed(name: string): Buffer {
  return Buffer.alloc(32, `relay ${name} `)
}
