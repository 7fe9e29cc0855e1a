import { setTimeout as sleep } from 'node:timers/promises'
import type { Libp2p } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import type { Multiaddr } from '@multiformats/multiaddr'
import { isPrivate, isRoutable, multiaddrHost } from '../../core/overlay/path.ts'
import { dialFailures } from '../../core/model/paths.ts'
import { isInside } from './link-path.ts'
import { isUnverified, takeUnverified } from './peer-book.ts'
import type { PeerRecord } from './peer-book.ts'
import { describe } from './peer-link.ts'
import { endpointName, isCircuit, isNamed, resolveEndpoint } from './endpoints.ts'

/** Longest wait for the resolver if there are addresses without a host name. */
const lookupTimeoutMs = 2_000

export interface DialContext {
  readonly libp2p: Pick<Libp2p, 'dial' | 'peerStore'>
  /** Dials past libp2p's queue, which tries a peer's addresses one after the other. */
  readonly dialNow: (address: Multiaddr, signal: AbortSignal) => Promise<unknown>
  readonly isUsable: (address: Multiaddr) => boolean
  /** This machine's networks. */
  readonly networks: readonly string[]
  /** Begins when host names have been looked up. */
  readonly timeoutMs: number
  /** How long the other addresses have before the public ones are dialled too. */
  readonly headStartMs: number
  /** Stands for the resolver in tests. */
  readonly resolve?: typeof resolveEndpoint
}

/**
 * Dials a peer without a relay: at the addresses that members reported, and then at one that only mDNS reported. Notes
 * each failure in the record, and rejects if no address worked. Private addresses of another place never answer, so
 * public ones do not wait for them.
 */
export async function dialPeer(context: DialContext, record: PeerRecord): Promise<void> {
  const failures = new Map<string, string>()
  const unverified = takeUnverified(record)
  const resolved = await resolveAll(context, record, unverified !== undefined, failures)
  const endpoints = [...new Set(resolved)].filter((endpoint) => {
    const isUsable = context.isUsable(multiaddr(endpoint))
    if (!isUsable) failures.set(endpoint, 'this machine or its overlay has the same address')
    return isUsable
  })
  const rank = (endpoint: string): number => rankOf(endpoint, context.networks)
  const far = endpoints.filter((endpoint) => rank(endpoint) === ranks.public)
  const others = endpoints.filter((each) => !far.includes(each)).toSorted((a, b) => rank(a) - rank(b))
  const signal = AbortSignal.timeout(context.timeoutMs)
  const addressOf = (endpoint: string): Multiaddr => multiaddr(`${endpoint}/p2p/${record.id}`)
  const dialInOrder = async (list: readonly string[]): Promise<boolean> => {
    const [first] = list
    if (first === undefined) return false
    record.lastEndpoint = first
    try {
      await context.libp2p.dial(list.map(addressOf), {
        signal,
        // Private addresses of another place hang, and must not keep neighbours waiting in libp2p's queue.
        ...(rank(first) === ranks.private ? { priority: 0 } : {}),
        onProgress: ({ type }) => void (record.isHandshaking ||= type.includes('encrypt-outbound')),
      })
      return true
    } catch (error) {
      const errors: unknown[] = error instanceof AggregateError ? error.errors : []
      for (const [index, endpoint] of list.entries())
        failures.set(endpoint, reasonOf(errors.length === list.length ? errors[index] : error))
      return false
    } finally {
      record.isHandshaking = false
    }
  }
  const dialAtOnce = (endpoint: string): Promise<boolean> =>
    context.dialNow(addressOf(endpoint), signal).then(
      () => true,
      (error: unknown) => !failures.set(endpoint, reasonOf(error)),
    )
  const dialBoth = async (): Promise<boolean> => {
    const near = dialInOrder(others)
    const isDone = await Promise.race([near, sleep(context.headStartMs, false, { ref: false })])
    if (isDone || (record.isHandshaking && (await near))) return true
    return (await Promise.all([near, ...far.map(dialAtOnce)])).includes(true)
  }
  const isConnected =
    (await (far.length > 0 && others.length > 0 ? dialBoth() : dialInOrder([...others, ...far]))) ||
    (await dialInOrder(unverified === undefined ? [] : [unverified]))
  record.failedDials = isConnected
    ? []
    : [...failures].map(([endpoint, error]) => ({ address: endpointName(endpoint), error }))
  if (isConnected) return
  // libp2p records each failed dial, and drops old records only when it starts. Any host on the link can invent peers.
  if (isUnverified(record)) await context.libp2p.peerStore.delete(peerIdFromString(record.id))
  throw new Error('no address of the peer worked')
}

async function resolveAll(
  { resolve = resolveEndpoint }: DialContext,
  record: PeerRecord,
  hasUnverified: boolean,
  failures: Map<string, string>,
): Promise<readonly string[]> {
  const endpoints = record.endpoints.filter((endpoint) => !isCircuit(endpoint))
  const hasOthers = hasUnverified || endpoints.some((endpoint) => !isNamed(endpoint))
  const lookups = endpoints.map((endpoint) =>
    Promise.race([resolve(endpoint), ...(hasOthers && isNamed(endpoint) ? [lookupTimeout()] : [])]).catch(
      (error: unknown) => {
        failures.set(endpoint, reasonOf(error))
        return []
      },
    ),
  )
  return (await Promise.all(lookups)).flat()
}

async function lookupTimeout(): Promise<never> {
  await sleep(lookupTimeoutMs, undefined, { ref: false })
  throw new Error('timed out resolving the name')
}

/** Link-local addresses come last: the others still work when the machine moves to another link. */
const ranks = { onLink: 0, private: 1, linkLocal: 2, public: 3 } as const

function rankOf(endpoint: string, networks: readonly string[]): number {
  if (endpoint.startsWith('/ip6zone')) return ranks.linkLocal
  const host = multiaddrHost(endpoint) ?? ''
  if (!isRoutable(host) || isInside(host, networks)) return ranks.onLink
  return isPrivate(host) ? ranks.private : ranks.public
}

const reasons: readonly (readonly [RegExp, string])[] = [
  [/ECONNREFUSED/, dialFailures.refused],
  [/EHOSTUNREACH/, 'no route to host'],
  [/ENETUNREACH/, 'network is unreachable'],
  [/ENOTFOUND|EAI_AGAIN/, 'the name does not resolve'],
  [/does not match expected remote identity/, 'another node has this address'],
  [/operation was aborted/, 'no response'],
]

/** Why a dial failed, in a few words. */
export function reasonOf(error: unknown): string {
  const text = describe(error)
  return reasons.find(([pattern]) => pattern.test(text))?.[1] ?? text
}
