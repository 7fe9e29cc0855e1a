import type { PublicDhtState } from '../model/peer.ts'

/** What the public DHT has shown, as a sentence after a blank; empty if it is not used. */
export function publicDhtSentence(state: PublicDhtState | undefined): string {
  switch (state?.kind) {
    case undefined:
      return ''
    case 'searching':
      return ' Searching the public DHT.'
    case 'unreachable':
      return ' No server of the public DHT responds.'
    case 'nothing':
      return ' The public DHT has no address of this network yet.'
    case 'found':
      return ` The public DHT has ${state.addresses} ${state.addresses === 1 ? 'address' : 'addresses'} of this network.`
  }
}

export const publicDhtRemedy =
  'The public DHT needs DNS and outgoing TCP connections without a proxy. If it has them, its bootstrap servers may be gone: list others under `muster.discovery.dht_bootstrap`, or name a relay under `muster.discovery.relays`.'
