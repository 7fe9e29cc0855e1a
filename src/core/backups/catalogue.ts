import type { Chain } from '../consensus/chain.ts'
import { decodeStrict, encodeCanonical, list, ownState } from '../model/codec.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash } from '../model/ids.ts'
import { planHash } from '../model/plan-hash.ts'
import { assignmentOf } from '../model/plan.ts'
import type { BackupManifest, SignedManifest } from './manifest.ts'
import { hashCodec, signedManifestCodec } from './manifest.ts'

// A node's catalogue lists the backups that it holds. It is one chunk, whose hash is in the node's record.

export interface CatalogueEntry {
  readonly id: Hash
  readonly signed: SignedManifest
}

/** Retention keeps fewer, even with seven servers and three epochs. */
const entriesMax = 512

const catalogueCodec = list(ownState({ id: hashCodec, signed: signedManifestCodec }), entriesMax)

export function encodeCatalogue(entries: readonly CatalogueEntry[]): Uint8Array {
  return encodeCanonical(entries.slice(-entriesMax).map(({ id, signed }) => ({ id, signed })))
}

/** Throws `CodecError`. */
export function decodeCatalogue(bytes: Uint8Array): readonly CatalogueEntry[] {
  return decodeStrict(catalogueCodec, bytes)
}

/**
 * Whether a peer's backup can be what it claims to be. One of this cluster must name a plan of this node's chain, because
 * any node could invent a plan in which it is a server.
 */
export function isPlausible(manifest: BackupManifest, chain: Chain, crypto: Crypto): boolean {
  const plan = chain.newest?.plan
  if (plan === undefined || manifest.clusterId !== plan.header.clusterId) return true
  if (assignmentOf(plan.body, manifest.signer)?.role === 'control-plane') return true
  const named = chain.headers.findLast(({ header }) => header.generation === manifest.generation)
  return named !== undefined && planHash(named.header, crypto) === manifest.planHash
}
