import type { Crypto } from '../model/crypto.ts'
import { textBytesMax } from '../model/limits.ts'
import type { MemberRecord, SignedRecord } from '../model/member.ts'
import { sameData } from '../model/same-data.ts'

/** What a node changes in its own record while it runs. The rest is fixed for one start of the agent. */
export type OwnChanges = Partial<
  Pick<
    MemberRecord,
    | 'phase'
    | 'note'
    | 'endpoints'
    | 'facts'
    | 'plan'
    | 'etcd'
    | 'left'
    | 'bootstrap'
    | 'specHash'
    | 'specKeys'
    | 'overlayPort'
  >
>

/** Incarnations that each boot has for refutations: enough for twelve days with one refutation a second. */
const incarnationsPerBoot = 2 ** 20

/**
 * The incarnation with which a node starts. It grows with the durable boot counter, and the refutations of one boot
 * never reach the range of the next. So a record of an earlier boot is always older, and one incarnation with two boot
 * nonces proves a clone. Only `Membership.outbid`, the answer to a clone, may leave the range.
 */
export function incarnationAtBoot(bootCounter: number): number {
  return bootCounter * incarnationsPerBoot
}

/** Signs this node's own record. */
export function signRecord(crypto: Crypto, record: MemberRecord): SignedRecord {
  return { record, signature: crypto.sign('muster/record/1', record) }
}

/**
 * The record after these changes, with the next sequence number; undefined if they change nothing. A node that cancels
 * its leave begins a new incarnation, because the voters may have attested the end of the old one.
 */
export function changedRecord(record: MemberRecord, changes: OwnChanges): MemberRecord | undefined {
  const { note } = changes
  // A record that others cannot read would cut this node off.
  if (note !== undefined && note.length > textBytesMax)
    return changedRecord(record, { ...changes, note: `${note.slice(0, textBytesMax - 1)}…` })
  let key: keyof OwnChanges
  for (key in changes) {
    if (sameData(record[key], changes[key])) continue
    const changed = { ...record, ...changes, sequence: record.sequence + 1 }
    return record.left && !changed.left ? refutingRecord(changed) : changed
  }
  return undefined
}

/** The record with the next incarnation, which refutes all claims about the current one. */
export function refutingRecord(record: MemberRecord): MemberRecord {
  return { ...record, incarnation: record.incarnation + 1, sequence: 0 }
}
