import { endpointBytes, readEndpoint, writeEndpoint } from './endpoint-bytes.ts'
import type { UdpEndpoint } from './path.ts'

/**
 * What two nodes tell each other to find and prove a path (peer-path.ts). It travels in a sealed frame:
 *
 * ```
 *  0      1       2         6
 *  ├──────┼───────┼─────────┼───────────────────────────
 *  │ kind │ count │ number  │ `count` endpoints of 18 bytes
 *  └──────┴───────┴─────────┴───────────────────────────
 * ```
 */
export interface Probe {
  /**
   * A `ping` is answered on its own path, by a `pong` with the same number and the endpoint that it came from. A `call`
   * goes through a relay with the sender's public endpoints, and `ready` answers it with the receiver's.
   */
  readonly kind: (typeof kinds)[number]
  readonly number: number
  readonly endpoints: readonly UdpEndpoint[]
}

const kinds = ['ping', 'pong', 'call', 'ready'] as const
const headerBytes = 6

/** A peer can make a node send to no more endpoints than these at a time. */
export const probeEndpointsMax = 6

export function encodeProbe({ kind, number, endpoints }: Probe): Uint8Array {
  const bytes = new Uint8Array(headerBytes + endpoints.length * endpointBytes)
  bytes.set([kinds.indexOf(kind), endpoints.length])
  new DataView(bytes.buffer).setUint32(2, number)
  for (const [index, endpoint] of endpoints.entries())
    writeEndpoint(bytes, headerBytes + index * endpointBytes, endpoint)
  return bytes
}

/** Undefined if the bytes are no probe of a known kind. What follows the endpoints means nothing yet. Never throws. */
export function decodeProbe(bytes: Uint8Array): Probe | undefined {
  if (bytes.length < headerBytes) return undefined
  const kind = kinds[bytes[0]!]
  const count = bytes[1]!
  if (kind === undefined || count > probeEndpointsMax || bytes.length < headerBytes + count * endpointBytes)
    return undefined
  return {
    kind,
    number: new DataView(bytes.buffer, bytes.byteOffset).getUint32(2),
    endpoints: Array.from({ length: count }, (_, index) =>
      readEndpoint(bytes, headerBytes + index * endpointBytes),
    ),
  }
}
