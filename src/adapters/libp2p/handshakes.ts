import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { ConnectionEncrypter } from '@libp2p/interface'
import { randomBytes } from 'node:crypto'
import type { HandshakeKeyring } from './settings.ts'
import { watchedNoise } from './watched-noise.ts'
import type { HandshakeFailure } from './watched-noise.ts'

/** What every libp2p host speaks, and what the secret that founded a network uses. */
export const plainNoise = '/noise'

type MakeEncrypter = (components: NoiseComponents) => ConnectionEncrypter

/**
 * The handshakes of this host: one protocol for each secret. The end that dials names them in order, and the other end
 * takes the first one that it knows. They can change while the host runs: libp2p looks them up for each connection.
 */
export class Handshakes {
  readonly #onFailure: HandshakeFailure
  /** What libp2p gives to each encrypter. */
  #components: NoiseComponents | undefined

  constructor(onFailure: HandshakeFailure) {
    this.#onFailure = onFailure
  }

  /** For the configuration of a new host. */
  initial(keys: HandshakeKeyring): MakeEncrypter[] {
    return this.#for(keys).map((make) => (components) => {
      this.#components = components
      return make(components)
    })
  }

  /** New connections use these from now on. */
  replace(keys: HandshakeKeyring): void {
    const components = this.#components
    if (components === undefined) return
    const spoken = components.upgrader.getConnectionEncrypters()
    spoken.clear()
    for (const make of this.#for(keys)) {
      const encrypter = make(components)
      spoken.set(encrypter.protocol, encrypter)
    }
  }

  #for(keys: HandshakeKeyring): readonly MakeEncrypter[] {
    const known = keys.map(({ noiseProtocol, noisePrologue }) =>
      watchedNoise(noiseProtocol, noisePrologue, this.#onFailure),
    )
    if (keys.some(({ noiseProtocol }) => noiseProtocol === plainNoise)) return known
    // A machine with another token speaks only this. Its handshake fails, and both ends can say why; without a common
    // protocol they would just hang up. Nobody else gets that far: this one is named last.
    return [...known, watchedNoise(plainNoise, randomBytes(32), this.#onFailure)]
  }
}
