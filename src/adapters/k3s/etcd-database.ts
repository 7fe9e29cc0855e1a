import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import type { K3sObservation } from '../../core/k3s/types.ts'

// etcd's database file (bbolt), read without etcd: a member that restarts without a quorum answers no client.

const pageHeadBytes = 16
const elementBytes = 16
const branchFlag = 0x01
const magic = 0xed0cdaed
/** Deeper than any tree of a database within etcd's quota. */
const depthMax = 16

/** The database of the member in this directory. */
export function databasePath(etcd: string): string {
  return join(etcd, 'member/snap/db')
}

/** The database of a stopped member as a snapshot: its bytes, then their SHA-256. */
export async function* snapshotOf(etcd: string): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256')
  for await (const part of createReadStream(databasePath(etcd)) as AsyncIterable<Buffer>) {
    hash.update(part)
    yield part
  }
  yield hash.digest()
}

/** The newest revision in a database, and when it was written. Undefined if the file is missing or unreadable. */
export async function describeDatabase(etcd: string): Promise<K3sObservation['database']> {
  try {
    await using file = await open(databasePath(etcd), 'r')
    const writtenAt = Math.max(0, Math.floor((await file.stat()).mtimeMs / 1_000))
    return { revision: await newestRevision(file), writtenAt }
  } catch {
    return undefined
  }
}

/** Revisions are the keys of the bucket `key`, so the newest is the last key of its last leaf. */
async function newestRevision(file: FileHandle): Promise<number> {
  const first = await read(file, 0, 128)
  if (first.readUInt32LE(pageHeadBytes) !== magic) throw new Error('not a database')
  const pageBytes = first.readUInt32LE(pageHeadBytes + 8)
  const second = await read(file, pageBytes, 128)
  const transactionOf = (meta: Buffer): bigint => meta.readBigUInt64LE(pageHeadBytes + 48)
  const meta = transactionOf(second) > transactionOf(first) ? second : first
  // Keys come first in an element, and a leaf with large values has many pages: those are not read.
  const elements = async (at: number): Promise<{ isBranch: boolean; offsets: readonly number[] }> => {
    const head = await read(file, at, pageHeadBytes)
    const offsets = Array.from(
      { length: head.readUInt16LE(10) },
      (_, n) => at + pageHeadBytes + n * elementBytes,
    )
    return { isBranch: (head.readUInt16LE(8) & branchFlag) !== 0, offsets }
  }
  const keyOf = async (offset: number): Promise<{ key: Buffer; valueAt: number }> => {
    const element = await read(file, offset, elementBytes)
    const [at, bytes] = [offset + element.readUInt32LE(4), element.readUInt32LE(8)]
    return { key: await read(file, at, Math.min(bytes, 64)), valueAt: at + bytes }
  }
  const pageAt = async (offset: number): Promise<number> =>
    Number((await read(file, offset, 8)).readBigUInt64LE()) * pageBytes

  const buckets = await elements(Number(meta.readBigUInt64LE(pageHeadBytes + 16)) * pageBytes)
  const bucket = (await Promise.all(buckets.offsets.map(keyOf))).find(({ key }) => key.toString() === 'key')
  if (buckets.isBranch || bucket === undefined) throw new Error('not a database of etcd')
  // A small bucket has its page inline, after its head.
  let at = (await pageAt(bucket.valueAt)) || bucket.valueAt + 16
  for (let depth = 0; depth < depthMax; depth++) {
    const { isBranch, offsets } = await elements(at)
    const last = offsets.at(-1)
    if (last === undefined) return 0
    if (!isBranch) return Number((await keyOf(last)).key.readBigUInt64BE())
    at = await pageAt(last + 8)
  }
  throw new Error('the database is damaged')
}

async function read(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position)
  if (bytesRead < length) throw new Error('the database is cut short')
  return buffer
}
