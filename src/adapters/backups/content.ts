import { createHash } from 'node:crypto'
import type { K3sSecrets } from '../../core/k3s/types.ts'
import { decodeStrict, encodeCanonical, nullable, ownState, text } from '../../core/model/codec.ts'
import type { Hash } from '../../core/model/ids.ts'
import type { CertifiedPlan } from '../../core/model/plan.ts'
import type { RecoveryRecord } from '../../core/model/recovery-record.ts'
import { recoveryRecordsCodec } from '../../core/model/recovery-record.ts'
import { certifiedPlanCodec } from '../../core/model/wire.ts'

// What is inside a backup, before compression: one line of JSON, then the etcd snapshot. Shell tools can take it apart.

/** Everything in a backup except the snapshot. */
export interface BackupContent {
  readonly secrets: K3sSecrets
  readonly plan: CertifiedPlan
  readonly siteConfig: string | undefined
  /** Left out if no disk of the site is encrypted. */
  readonly recoveryKeys?: readonly RecoveryRecord[]
}

/** A plan has at most 2 MiB, and a configuration is smaller. */
export const firstLineBytesMax: number = 16 * 1_024 * 1_024

const lineCodec = ownState({
  secrets: ownState({ caHash: text(64), serverPassword: text(256), agentPassword: text(256) }),
  siteConfig: nullable(text(firstLineBytesMax)),
  plan: text(firstLineBytesMax),
})

export function firstLineOf({ secrets, siteConfig, plan, recoveryKeys }: BackupContent): Buffer {
  const encodedPlan = Buffer.from(encodeCanonical(plan)).toString('base64')
  const line = { secrets, siteConfig: siteConfig ?? null, plan: encodedPlan, recoveryKeys }
  return Buffer.from(`${JSON.stringify(line)}\n`)
}

/** Throws if the line is malformed. */
export function readFirstLine(line: Buffer): BackupContent {
  const fields = JSON.parse(line.toString()) as { readonly recoveryKeys?: unknown }
  const { secrets, siteConfig, plan } = lineCodec.read(fields, '')
  const { recoveryKeys } = fields
  const encodedPlan = Uint8Array.from(Buffer.from(plan, 'base64'))
  return {
    secrets,
    siteConfig: siteConfig ?? undefined,
    plan: decodeStrict(certifiedPlanCodec, encodedPlan),
    ...(recoveryKeys === undefined ? {} : { recoveryKeys: recoveryRecordsCodec.read(recoveryKeys, '') }),
  }
}

const trailerBytes = 32

/** Follows an etcd snapshot, which ends with the SHA-256 of everything before. */
export class SnapshotCheck {
  readonly #hash = createHash('sha256')
  #tail = Buffer.alloc(0)
  #bytes = 0

  get bytes(): number {
    return this.#bytes
  }

  add(part: Uint8Array): void {
    this.#bytes += part.length
    const isLong = part.length >= trailerBytes
    if (isLong) this.#hash.update(this.#tail)
    const pending = isLong ? part : Buffer.concat([this.#tail, part])
    this.#hash.update(pending.subarray(0, -trailerBytes))
    this.#tail = Buffer.from(pending.subarray(-trailerBytes))
  }

  /** The manifest's `contentHash`; undefined if the snapshot does not match its own checksum. */
  finish(firstLine: Uint8Array): Hash | undefined {
    if (this.#bytes <= trailerBytes || !this.#hash.digest().equals(this.#tail)) return undefined
    return createHash('sha256').update(firstLine).update(this.#tail).digest('hex')
  }
}
