import { hex } from '../model/bytes.ts'
import type { Hash } from '../model/ids.ts'
import type { BootstrapSetting } from '../model/spec.ts'
import type { TokenPrimitives } from './primitives.ts'
import { utf8 } from './primitives.ts'

/** What a network keeps from its first secret across all rotations. */
export interface NetworkOrigin {
  readonly id: Hash
  /** Overlay IPv6 prefix. */
  readonly prefix6: string
  /** Salt of the overlay's session keys, 32 bytes. */
  readonly overlayKey: Uint8Array
}

/** The shared secret document that makes machines one network. */
export interface NetworkToken {
  /** Of the document's layout. */
  readonly version: 1
  /** A name for people; no decision depends on it. */
  readonly name: string
  /** 32 random bytes, from which all network keys are derived. They let a node join, not administer. */
  readonly secret: Uint8Array
  /** Operator's Ed25519 public key (hex), or `none`. */
  readonly operatorKey: string
  /** Overlay IPv4 prefix, for example `10.144.0.0/16`. */
  readonly addresses4: string
  /** Multiaddrs to dial where multicast does not reach, and those of relays (see `splitRelays`). */
  readonly bootstrapPeers: readonly string[]
  /** How the charter is decided; takes precedence over the configuration. */
  readonly bootstrap?: BootstrapSetting
  /** Wanted number of control-plane nodes. */
  readonly controlPlane?: number
  /** Only if the secret has been rotated. */
  readonly network?: NetworkOrigin
}

/** Bytes of a token's secret. */
export const secretBytes = 32

/** Most peers that a token may name: with more, it is too long to paste. */
export const tokenPeersMax = 16

/** What may be shown of a token: everything but its keys. */
export interface TokenSummary extends Omit<NetworkToken, 'secret' | 'network'> {
  readonly network?: Omit<NetworkOrigin, 'overlayKey'>
  readonly fingerprint: string
}

/** Six bytes derived from the secret, as `12ab-34cd-56ef`: tells tokens apart without revealing anything. */
export function fingerprint(token: NetworkToken, primitives: TokenPrimitives): string {
  const digest = hex(primitives.hkdf(token.secret, utf8('muster/token/1'), utf8('fingerprint'), 6))
  return `${digest.slice(0, 4)}-${digest.slice(4, 8)}-${digest.slice(8)}`
}

/** The token without its keys, for `token inspect`. */
export function summarize(token: NetworkToken, primitives: TokenPrimitives): TokenSummary {
  const { secret: _, network, ...shown } = token
  return {
    ...shown,
    ...(network === undefined ? {} : { network: { id: network.id, prefix6: network.prefix6 } }),
    fingerprint: fingerprint(token, primitives),
  }
}

/** The text, for example a log line, with only the first letters of each token and voucher. */
export function redact(text: string): string {
  return text
    .replaceAll(/(muster(?:[12]|-voucher1)-)[\w-]+/gi, '$1[redacted]')
    .replaceAll(/b3RwO[A-Za-z0-9+/=]{40,}/g, 'b3RwO[redacted]')
}

/** Its name and a hyphen begin the text. */
export const ownFormats = ['muster1', 'muster2'] as const

export type OwnFormat = (typeof ownFormats)[number]

/** In which form a token was written. */
export type TokenFormat = OwnFormat | 'edgevpn'

/** Why a text is not a token. The codes are of the catalogue in `errors.ts`. */
export interface TokenFailure {
  readonly ok: false
  readonly code: 'ERR_TOKEN_TRUNCATED' | 'ERR_TOKEN_CHECKSUM' | 'ERR_TOKEN_UNKNOWN'
  readonly detail: string
}

/** A token that was read. */
export type TokenResult =
  | { readonly ok: true; readonly token: NetworkToken; readonly format: TokenFormat }
  | TokenFailure
