import type { NetworkKeys } from './key-schedule.ts'
import type { TokenPrimitives } from './primitives.ts'
import { utf8 } from './primitives.ts'

/**
 * The 32 bytes by which a relay and the nodes of a network recognise each other. No other key follows from them, so a
 * relay can neither join nor read. They stay the same when the token is rotated.
 */
export function relayKeyOf(
  { overlayKey }: Pick<NetworkKeys, 'overlayKey'>,
  { hkdf }: Pick<TokenPrimitives, 'hkdf'>,
): Uint8Array {
  return hkdf(overlayKey, utf8('muster/relay/1'), utf8('relay key'), 32)
}
