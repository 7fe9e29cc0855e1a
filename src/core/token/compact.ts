import { concat, equal, fromHex, hex } from '../model/bytes.ts'
import { CodecError, decodeStrict, dictionary, encodeCanonical } from '../model/codec.ts'
import { defaultSpec } from '../model/spec.ts'
import { documentCodec } from './document.ts'
import { formatPrefix6, prefix6Bytes } from './key-schedule.ts'
import type { NetworkOrigin, NetworkToken } from './token.ts'

// The document of a `muster2-` token: a map with one letter for each field, without those that have their usual value.
//
//   s  secret, 32 bytes            n  name              p  bootstrap peers     c  control plane
//   o  operator's key, 32 bytes    a  IPv4 prefix       b  bootstrap; a number means `expect`
//   f  what the network keeps from its first secret: id (32 bytes) | IPv6 prefix (7) | overlay key (32)

const usual = { name: 'muster', operatorKey: 'none', addresses4: defaultSpec.addresses.ipv4 } as const

const idBytes = 32
const prefixBytes = 7
const originBytes = idBytes + prefixBytes + 32

/** Bytes of the document. Throws `CodecError` if `network` is invalid; the other fields must be valid. */
export function encodeCompact(token: NetworkToken): Uint8Array {
  const { name, secret, operatorKey, addresses4, bootstrapPeers, bootstrap, controlPlane, network } = token
  return encodeCanonical({
    s: secret,
    ...(operatorKey === usual.operatorKey ? {} : { o: fromHex(operatorKey) }),
    ...(name === usual.name ? {} : { n: name }),
    ...(addresses4 === usual.addresses4 ? {} : { a: addresses4 }),
    ...(bootstrapPeers.length === 0 ? {} : { p: [...bootstrapPeers] }),
    ...(bootstrap === undefined ? {} : { b: bootstrap.mode === 'expect' ? bootstrap.expect : bootstrap }),
    ...(controlPlane === undefined ? {} : { c: controlPlane }),
    ...(network === undefined ? {} : { f: packOrigin(network) }),
  })
}

/** Reads a document. Throws `CodecError`, also if `encodeCompact` would write other bytes. */
export function decodeCompact(encoded: Uint8Array): NetworkToken {
  const { s, o, n, a, p, b, c, f } = decodeStrict(dictionary<unknown>({ read: (value) => value }, 8), encoded)
  const token: NetworkToken = {
    ...documentCodec.read(
      {
        name: n ?? usual.name,
        secret: s,
        operatorKey: o instanceof Uint8Array ? hex(o) : usual.operatorKey,
        addresses4: a ?? usual.addresses4,
        bootstrapPeers: p ?? [],
        bootstrap: typeof b === 'number' ? { mode: 'expect', expect: b } : (b ?? null),
        controlPlane: c ?? null,
      },
      '',
    ),
    ...(f instanceof Uint8Array && f.length === originBytes ? { network: unpackOrigin(f) } : {}),
  }
  // Whatever was not understood is missing here.
  if (!equal(encodeCompact(token), encoded))
    throw new CodecError('', 'the fields of a token in their shortest form')
  return token
}

function packOrigin({ id, prefix6, overlayKey }: NetworkOrigin): Uint8Array {
  const packed = concat(fromHex(id), prefix6Bytes(prefix6), overlayKey)
  const again = packed.length === originBytes ? unpackOrigin(packed) : undefined
  if (again?.id !== id || again.prefix6 !== prefix6)
    throw new CodecError('.network', 'a valid network ID, IPv6 prefix and overlay key')
  return packed
}

function unpackOrigin(packed: Uint8Array): NetworkOrigin {
  const prefixEnd = idBytes + prefixBytes
  return {
    id: hex(packed.subarray(0, idBytes)),
    prefix6: formatPrefix6(packed.subarray(idBytes, prefixEnd)),
    overlayKey: packed.slice(prefixEnd),
  }
}
