import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { namesIn } from '../../system/files.ts'
import { decodeFields } from '../../system/protobuf.ts'

/** Much more than the first records need. */
const headBytes = 4_096
/** Type of the record that holds the member's id (etcd, server/wal/wal.go). */
const metadataType = 1n

/**
 * Reads the id of the member that an etcd directory belongs to, hexadecimal as etcd lists it. Each file of the
 * write-ahead log begins with it. Undefined if there is none. Throws if the file cannot be read.
 */
export async function readMemberId(directory: string): Promise<string | undefined> {
  const log = join(directory, 'member/wal')
  const [name] = (await namesIn(log)).filter((each) => each.endsWith('.wal'))
  if (name === undefined) return undefined
  const head = Buffer.alloc(headBytes)
  await using file = await open(join(log, name))
  await file.read(head, 0, headBytes, 0)
  return memberIdIn(head)
}

/** Each record follows 8 bytes: the lower 56 bits are its length, the lower three bits of the last byte its padding. */
function memberIdIn(head: Buffer): string | undefined {
  for (let at = 0; at + 8 <= head.length;) {
    const length = head.readUIntLE(at, 6)
    const padding = (head[at + 7] ?? 0) & 0x80 ? (head[at + 7] ?? 0) & 0x07 : 0
    if (length === 0 || at + 8 + length > head.length) return undefined
    const record = fieldsOf(head.subarray(at + 8, at + 8 + length))
    const metadata = record.get(1) === metadataType ? record.get(3) : undefined
    if (metadata instanceof Uint8Array) {
      const id = fieldsOf(metadata).get(1)
      return typeof id === 'bigint' ? id.toString(16) : undefined
    }
    at += 8 + length + padding
  }
  return undefined
}

/** A damaged record has no fields. */
function fieldsOf(message: Uint8Array): ReturnType<typeof decodeFields> {
  return orElse(() => decodeFields(message), new Map())
}
