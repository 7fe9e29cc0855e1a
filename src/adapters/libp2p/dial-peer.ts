import { setTimeout as sleep } from 'node:timers/promises'
import type { Libp2p } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import { isUnverified, takeUnverified } from './peer-book.ts'
import type { PeerRecord } from './peer-book.ts'
import { isNamed, resolveEndpoint } from './endpoints.ts'

/** Longest wait for the resolver if there are addresses without a host name. */
const lookupTimeoutMs = 2_000

/**
 * Dials a peer at the addresses that members reported, and then at one that only mDNS reported. `timeoutMs` begins when
 * host names have been looked up. `resolve` stands for the resolver in tests.
 */
export async function dialPeer(
  libp2p: Pick<Libp2p, 'dial' | 'peerStore'>,
  record: PeerRecord,
  timeoutMs: number,
  resolve = resolveEndpoint,
): Promise<void> {
  const unverified = takeUnverified(record)
  const hasOthers = unverified !== undefined || record.endpoints.some((endpoint) => !isNamed(endpoint))
  const lookups = await Promise.allSettled(
    record.endpoints.map((endpoint) =>
      hasOthers && isNamed(endpoint)
        ? Promise.race([resolve(endpoint), lookupTimeout(endpoint)])
        : resolve(endpoint),
    ),
  )
  const signal = AbortSignal.timeout(timeoutMs)
  const endpoints = lookups.flatMap((lookup) => (lookup.status === 'fulfilled' ? lookup.value : []))
  const attempts = [endpoints.toSorted(zonesLast), unverified === undefined ? [] : [unverified]]
  let failure: unknown = lookups.find((lookup) => lookup.status === 'rejected')?.reason
  for (const attempt of attempts.filter(({ length }) => length > 0)) {
    record.lastEndpoint = attempt[0] ?? ''
    try {
      await libp2p.dial(
        attempt.map((endpoint) => multiaddr(`${endpoint}/p2p/${record.id}`)),
        { signal },
      )
      return
    } catch (error) {
      failure ??= error
    }
  }
  if (failure === undefined) return
  // libp2p records each failed dial, and drops old records only when it starts. Any host on the link can invent peers.
  if (isUnverified(record)) await libp2p.peerStore.delete(peerIdFromString(record.id))
  throw failure
}

async function lookupTimeout(endpoint: string): Promise<never> {
  await sleep(lookupTimeoutMs, undefined, { ref: false })
  throw new Error(`timed out resolving the host name in ${endpoint}`)
}

/** Link-local addresses come last: the others still work when the machine moves to another link. */
function zonesLast(a: string, b: string): number {
  return Number(a.startsWith('/ip6zone')) - Number(b.startsWith('/ip6zone'))
}
