import { digest, signRequest } from '../components/keys.ts'
import { CodecError, decodeStrict } from '../core/model/codec.ts'
import type { Hash } from '../core/model/ids.ts'
import { basesMax } from '../core/model/limits.ts'
import type { Settings } from '../core/model/settings.ts'
import { isSettingsRequest, settingsDigest, valuesOf } from '../core/model/settings.ts'
import type { SignedStatement } from '../core/model/statement.ts'
import { signedStatementCodec } from '../core/model/wire.ts'

// A request repeats the settings that the operator did not change, and only a node can report them. That node may
// lie. So the request is bound to the node's report, and the cluster applies it only if that was true.

/** What a node reports about the settings that a request changes. None of it is trusted. */
export interface ReportedSettings {
  /** The newest ones: those of the pending request, if there is one. */
  readonly settings: Settings
  readonly clusterId: string
  readonly isPending: boolean
  /** The pending request with its signature, in hexadecimal. */
  readonly pending?: string | undefined
}

/**
 * The `bases` that bind a request to the reported settings. Undefined if it cannot be bound: a request
 * is pending that this key has not signed and bound. Then the operator must see what is repeated.
 */
export function basesOf(reported: ReportedSettings, privateKeyText: string): readonly Hash[] | undefined {
  const { settings, clusterId, isPending } = reported
  // Before the first plan, there are no settings to bind to.
  if (clusterId === '') return undefined
  // The client shows control characters as `?`. A digest of such settings would never match, and they could never change.
  if (JSON.stringify(valuesOf(settings)).includes('?')) return undefined
  const own = settingsDigest(settings, { digest })
  if (!isPending) return [own]
  const signed = decoded(reported.pending ?? '')
  if (signed === undefined || !isSettingsRequest(signed.statement)) return undefined
  const { statement } = signed
  // Ed25519 is deterministic: this key made the signature if it makes the same one again.
  const isOwn = Buffer.compare(signRequest(privateKeyText, statement).signature, signed.signature) === 0
  const isReported = statement.clusterId === clusterId && settingsDigest(statement, { digest }) === own
  if (!isOwn || !isReported || statement.bases === undefined) return undefined
  // The new request contains the pending one, so it applies wherever that does, and after it.
  return statement.bases.length < basesMax ? [...statement.bases, own] : undefined
}

/** A request as the API writes it; undefined if it is none. */
export function decoded(hex: string): SignedStatement | undefined {
  try {
    return decodeStrict(signedStatementCodec, Buffer.from(hex, 'hex'))
  } catch (error) {
    if (error instanceof CodecError) return undefined
    throw error
  }
}
