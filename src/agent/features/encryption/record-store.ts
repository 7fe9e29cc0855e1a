import type { Crypto } from '../../../core/model/crypto.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import type { RecoveryRecord } from '../../../core/model/recovery-record.ts'
import { recoveryRecordsCodec } from '../../../core/model/recovery-record.ts'
import { readIfThere, writeDurably } from '../../../system/files.ts'

const label = 'muster/recovery-key/1'

export function signRecord(
  fields: Omit<RecoveryRecord, 'signature'>,
  crypto: Pick<Crypto, 'sign'>,
): RecoveryRecord {
  return { ...fields, signature: Buffer.from(crypto.sign(label, fields)).toString('hex') }
}

export function isGenuine({ signature, ...fields }: RecoveryRecord, crypto: Pick<Crypto, 'verify'>): boolean {
  return crypto.verify(fields.nodeId, label, fields, Buffer.from(signature, 'hex'))
}

/** The newest recovery record of each node, in one file. It shows only what is on the disk. */
export class RecordStore {
  readonly #path: string
  #records: ReadonlyMap<NodeId, RecoveryRecord>
  #writing: Promise<unknown> = Promise.resolve()

  private constructor(path: string, records: readonly RecoveryRecord[]) {
    this.#path = path
    this.#records = new Map(records.map((record) => [record.nodeId, record]))
  }

  /** A damaged file counts as empty: the other nodes send their records again. */
  static async open(path: string): Promise<RecordStore> {
    try {
      return new RecordStore(
        path,
        recoveryRecordsCodec.read(JSON.parse((await readIfThere(path)) ?? '[]'), ''),
      )
    } catch {
      return new RecordStore(path, [])
    }
  }

  get all(): readonly RecoveryRecord[] {
    return [...this.#records.values()]
  }

  get(node: NodeId): RecoveryRecord | undefined {
    return this.#records.get(node)
  }

  isNews({ nodeId, serial }: RecoveryRecord): boolean {
    return serial > (this.get(nodeId)?.serial ?? -1)
  }

  /** Adds the records that are newer, and then drops those of all nodes but `kept`. Throws if it cannot write. */
  add(records: readonly RecoveryRecord[], kept: ReadonlySet<NodeId>): Promise<void> {
    const written = this.#writing.then(async () => {
      const news = records.filter((record) => this.isNews(record)).toSorted((a, b) => a.serial - b.serial)
      if (news.length === 0) return
      const next = new Map(
        [...this.all, ...news].flatMap((one) => (kept.has(one.nodeId) ? [[one.nodeId, one]] : [])),
      )
      await writeDurably(this.#path, `${JSON.stringify([...next.values()])}\n`, 0o600)
      this.#records = next
    })
    this.#writing = written.catch(() => undefined)
    return written
  }
}
