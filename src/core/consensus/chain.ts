import type { Crypto } from '../model/crypto.ts'
import type { Hash } from '../model/ids.ts'
import type { CertifiedHeader, CertifiedPlan } from '../model/plan.ts'
import { bodyHash, planHash } from '../model/plan-hash.ts'
import { certificateViolation } from './certificate.ts'
import type { Electorate } from './electorate.ts'

/** Every certified header since the charter, and the newest plan whole. */
export interface Chain {
  readonly headers: readonly CertifiedHeader[]
  /** Undefined if there are no headers, or if the rest of the chain has not arrived yet. */
  readonly newest: CertifiedPlan | undefined
  /** Hash of the newest plan; empty before the charter. */
  readonly hash: Hash | ''
}

export const emptyChain: Chain = { headers: [], newest: undefined, hash: '' }

/** Generation of the newest certified plan; -1 before the charter. */
export function generationOf(chain: Chain): number {
  return chain.headers.length - 1
}

/** The hash of a chain's plan of this generation; undefined if it has none. */
export function hashAt({ headers, hash }: Chain, generation: number): Hash | '' | undefined {
  return generation === headers.length - 1 ? hash : headers[generation + 1]?.header.parentHash
}

/** How many generations two chains have in common. */
export function commonLength(a: Chain, b: Chain): number {
  let length = Math.min(a.headers.length, b.headers.length)
  while (length > 0 && hashAt(a, length - 1) !== hashAt(b, length - 1)) length--
  return length
}

/** Who decides the next generation of this chain. */
export function nextElectorate(chain: Chain, networkId: Hash): Electorate {
  const last = chain.headers.at(-1)?.header
  return {
    networkId,
    epoch: last?.epoch ?? 0,
    generation: chain.headers.length,
    parentHash: chain.hash,
    voters: last?.voters ?? [],
  }
}

/** How offered headers relate to a chain. */
export type Extension =
  /** They descend from the newest plan: here is the longer chain. */
  | { readonly kind: 'extended'; readonly chain: Chain }
  /** Nothing new. */
  | { readonly kind: 'known' }
  /** Valid, but the newest plan is still missing: here is the chain so far, whose rest must be requested. */
  | { readonly kind: 'partial'; readonly chain: Chain }
  /** Headers in between are missing: request them from this generation on. */
  | { readonly kind: 'gap'; readonly from: number }
  /** Certified, but not a descendant: the network has two histories. The node only reports this. */
  | { readonly kind: 'fork'; readonly clusterId: string; readonly generation: number }
  | { readonly kind: 'invalid'; readonly violation: string }

/**
 * Tries to extend a chain by certified headers in order. `newest` is the whole plan of the last one, or null if more
 * headers follow. A chain only ever moves to a descendant of its newest plan, header by header (docs/internals/protocol.md).
 */
export function extendChain(
  chain: Chain,
  networkId: Hash,
  offered: readonly CertifiedHeader[],
  newest: CertifiedPlan | null,
  crypto: Crypto,
): Extension {
  const added: CertifiedHeader[] = []
  let electorate = nextElectorate(chain, networkId)
  let clusterId = chain.headers.at(-1)?.header.clusterId
  for (const link of offered) {
    const generation = link.header.generation
    if (generation < chain.headers.length) {
      const held = chain.headers[generation] as CertifiedHeader
      if (planHash(held.header, crypto) === planHash(link.header, crypto)) continue
      return forkOrInvalid(chain, networkId, link, crypto)
    }
    if (generation > electorate.generation) return { kind: 'gap', from: electorate.generation }
    if (link.header.parentHash !== electorate.parentHash) {
      // It may belong to a fork whose beginning we have not seen: request the whole chain.
      return { kind: 'gap', from: 0 }
    }
    const violation = certificateViolation(electorate, link.header, link.certificate, crypto)
    if (violation !== undefined) return { kind: 'invalid', violation }
    if (clusterId !== undefined && clusterId !== link.header.clusterId) {
      return { kind: 'invalid', violation: 'another cluster id' }
    }
    added.push(link)
    clusterId = link.header.clusterId
    electorate = {
      networkId,
      epoch: link.header.epoch,
      generation: generation + 1,
      parentHash: planHash(link.header, crypto),
      voters: link.header.voters,
    }
  }
  if (added.length === 0) return { kind: 'known' }
  const last = added.at(-1) as CertifiedHeader
  const headers = [...chain.headers, ...added]
  const hash = electorate.parentHash
  if (newest === null || planHash(newest.plan.header, crypto) !== hash) {
    return { kind: 'partial', chain: { headers, newest: undefined, hash } }
  }
  if (bodyHash(newest.plan.body, crypto) !== last.header.bodyHash)
    return { kind: 'invalid', violation: 'wrong body' }
  return {
    kind: 'extended',
    chain: { headers, newest: { plan: newest.plan, certificate: last.certificate }, hash },
  }
}

function forkOrInvalid(chain: Chain, networkId: Hash, link: CertifiedHeader, crypto: Crypto): Extension {
  const { generation } = link.header
  const parent = chain.headers[generation - 1]
  const electorate: Electorate = {
    networkId,
    epoch: parent?.header.epoch ?? link.header.epoch,
    generation,
    parentHash: parent === undefined ? '' : planHash(parent.header, crypto),
    voters: parent?.header.voters ?? [],
  }
  const violation = certificateViolation(electorate, link.header, link.certificate, crypto)
  if (violation !== undefined) return { kind: 'invalid', violation }
  return { kind: 'fork', clusterId: link.header.clusterId, generation }
}
