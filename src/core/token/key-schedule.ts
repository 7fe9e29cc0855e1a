import { fromHex, hex } from '../model/bytes.ts'
import type { Hash } from '../model/ids.ts'
import type { TokenPrimitives } from './primitives.ts'
import { utf8 } from './primitives.ts'
import type { NetworkToken } from './token.ts'

/**
 * Everything that a network derives from its join secret. Each key has its own HKDF label, so that a known one (the
 * discovery tag is visible on every link) reveals nothing about another.
 */
export interface NetworkKeys {
  /** The network's id. The charter has it too: with another secret, the agent refuses the old state. */
  readonly networkId: Hash
  /** mDNS service name: at most 15 letters, digits and hyphens with a letter among them (RFC 6763, 7.2). */
  readonly discoveryTag: string
  /** Noise prologue, 32 bytes: a handshake between two networks fails before any data is sent. */
  readonly prologue: Uint8Array
  /** Key under which members find each other in the DHT, 32 bytes. */
  readonly rendezvous: Uint8Array
  /** Proves membership on the first stream, 32 bytes. */
  readonly admissionKey: Uint8Array
  /** Salt from which the overlay's session keys are derived, 32 bytes. */
  readonly overlayKey: Uint8Array
  /** Overlay IPv6 prefix, `fdxx:xxxx:xxxx:xxxx::/64` (RFC 4193). The charter fixes it too. */
  readonly prefix6: string
}

const salt = utf8('muster/network/1')

/** Derives all keys of a network from its 32 bytes of join secret. The labels are part of the protocol. */
export function deriveKeys(secret: Uint8Array, { hkdf }: TokenPrimitives): NetworkKeys {
  const derive = (label: string, length: number): Uint8Array => hkdf(secret, salt, utf8(label), length)
  return {
    networkId: hex(derive('network id', 32)),
    discoveryTag: `muster-${hex(derive('discovery tag', 4))}`,
    prologue: derive('noise prologue', 32),
    rendezvous: derive('rendezvous', 32),
    admissionKey: derive('admission', 32),
    overlayKey: derive('overlay', 32),
    prefix6: formatPrefix6(derive('overlay prefix', 7)),
  }
}

/** The keys of a token's network. Those from its first secret stay the same with every later secret. */
export function keysOf(
  { secret, network }: Pick<NetworkToken, 'secret' | 'network'>,
  primitives: TokenPrimitives,
): NetworkKeys {
  const keys = deriveKeys(secret, primitives)
  if (network === undefined) return keys
  return { ...keys, networkId: network.id, prefix6: network.prefix6, overlayKey: network.overlayKey }
}

/** The token of the same network with a new secret. */
export function rotated(token: NetworkToken, secret: Uint8Array, primitives: TokenPrimitives): NetworkToken {
  const { networkId: id, prefix6, overlayKey } = keysOf(token, primitives)
  return { ...token, secret, network: { id, prefix6, overlayKey } }
}

/** The 7 bytes of a prefix that `formatPrefix6` wrote. */
export function prefix6Bytes(prefix6: string): Uint8Array {
  const groups = prefix6.replace(/::.*/, '').split(':')
  return fromHex(
    groups
      .map((group) => group.padStart(4, '0'))
      .join('')
      .padEnd(16, '0'),
  ).subarray(1)
}

/** fd, then 40 bits of global id and 16 bits of subnet id. Groups are written in RFC 5952's short form. */
export function formatPrefix6(random: Uint8Array): string {
  const groups = hex(Uint8Array.of(0xfd, ...random)).match(/.{4}/g)!
  const short = groups.map((group) => group.replace(/^0{1,3}/, ''))
  // Zero groups at the end belong to the `::`.
  while (short.at(-1) === '0') short.pop()
  return `${short.join(':')}::/64`
}
