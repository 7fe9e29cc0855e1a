import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'
import { peerIdFromString } from '@libp2p/peer-id'
import { base32nopad } from '@scure/base'
import { isPrivate, multiaddrHost } from '../../core/overlay/path.ts'
import { isNamed } from './endpoints.ts'

// What a network leaves in the public DHT: provider records under a key of the day. A record has only addresses, and any
// server that stores it could add some. So each address carries a sealed note in the place of a TLS server name:
//
//   /ip4/203.0.113.7/tcp/4710/tls/sni/SEALED.NOTE/ws
//
// The note says who listens there, and its seal covers the address. Nobody dials this multiaddr as it is.

/** Where a member or a `muster relay` listens. */
export interface Hint {
  /** `/ip4/…/tcp/…`, or the same with `ip6` or a name. */
  readonly endpoint: string
  /** A node id, or `relay`. */
  readonly owner: string
  /** The address is only where the owner's connections come from: its port may well be closed. */
  readonly isGuess: boolean
}

/** The secrets of one network on one day. */
export interface DayKeys {
  /** Strangers see this one. */
  readonly lookup: Uint8Array
  readonly nonce: Uint8Array
  readonly seal: Uint8Array
}

const cipher = 'chacha20-poly1305'
const [nonceBytes, tagBytes] = [12, 16]

/** Days since 1970, in UTC. */
export function dayOf(unixMs: number): number {
  return Math.floor(unixMs / 86_400_000)
}

export function dayKeys(relayKey: Uint8Array, day: number): DayKeys {
  const derive = (label: string): Buffer => mac(relayKey, `muster/public-dht/1 ${label} ${day}`)
  return { lookup: derive('lookup'), nonce: derive('nonce'), seal: derive('seal') }
}

/** The seed of a throw-away identity. It lasts for the day, so that a renewed record replaces the earlier one. */
export function throwAwaySeed(secret: Uint8Array, day: number): Uint8Array {
  return mac(secret, `muster/public-dht/1 identity ${day}`)
}

/** The multiaddr for a hint. The same hint gives the same one all day. */
export function sealHint({ endpoint, owner, isGuess }: Hint, keys: DayKeys): string {
  const note = Buffer.from(`${isGuess ? '?' : '!'}${owner}`)
  const nonce = mac(keys.nonce, `${endpoint} ${note.toString()}`).subarray(0, nonceBytes)
  const sealer = createCipheriv(cipher, keys.seal, nonce, { authTagLength: tagBytes })
  sealer.setAAD(Buffer.from(endpoint), { plaintextLength: note.length })
  const sealed = Buffer.concat([nonce, sealer.update(note), sealer.final(), sealer.getAuthTag()])
  const labels =
    base32nopad
      .encode(sealed)
      .toLowerCase()
      .match(/.{1,63}/g) ?? []
  return `${endpoint}/tls/sni/${labels.join('.')}/ws`
}

/**
 * Undefined unless a holder of the relay key has sealed exactly this address on that day. That may be the operator of a
 * relay, who has no business naming private addresses.
 */
export function openHint(address: string, keys: DayKeys): Hint | undefined {
  const [, endpoint, name] =
    /^(\/\w+\/[^/]+\/tcp\/\d+)\/tls\/sni\/([a-z2-7.]{1,253})\/ws$/.exec(address) ?? []
  if (endpoint === undefined || name === undefined) return undefined
  if (!isNamed(endpoint) && isPrivate(multiaddrHost(endpoint) ?? '')) return undefined
  try {
    const sealed = base32nopad.decode(name.replaceAll('.', '').toUpperCase())
    const body = sealed.subarray(nonceBytes, -tagBytes)
    const opener = createDecipheriv(cipher, keys.seal, sealed.subarray(0, nonceBytes), {
      authTagLength: tagBytes,
    })
    opener.setAAD(Buffer.from(endpoint), { plaintextLength: body.length })
    opener.setAuthTag(sealed.subarray(-tagBytes))
    const note = Buffer.concat([opener.update(body), opener.final()]).toString()
    const owner =
      note === '?relay' || note === '!relay' ? 'relay' : peerIdFromString(note.slice(1)).toString()
    return { endpoint, owner, isGuess: note.startsWith('?') }
  } catch {
    return undefined
  }
}

function mac(key: Uint8Array, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest()
}
