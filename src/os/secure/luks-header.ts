import { MusterError } from '../../errors/index.ts'
import { luksCopyBytes } from '../model/layout.ts'
import type { DiskRegion, DiskTarget } from '../ports.ts'
import { sha256 } from './signed-data.ts'

// muster's tokens in a LUKS2 header (LUKS2 On-Disk Format Specification). The header has two copies of its metadata, each
// with a sequence number and a checksum. Key slots are elsewhere, and nothing here writes them. Anyone who has the disk can
// read and forge a token.

/** Each token is a list of texts. The initrd finds them with grep. */
export interface Tokens {
  /** The volume's key, sealed to the TPM once for each way to boot. */
  readonly 'muster-tpm2': readonly string[]
  /** The node's name, and its recovery key sealed to each operator key. */
  readonly 'muster-recovery': readonly string[]
  /** The receipt of the installation. */
  readonly 'muster-receipt': readonly string[]
}

type Readable = Pick<DiskTarget, 'read'>

interface Metadata {
  readonly tokens: Readonly<Record<string, { readonly type: string; readonly items?: unknown }>>
}

const magics = ['LUKS\u00BA\u00BE', 'SKUL\u00BA\u00BE'].map((text) => Buffer.from(text, 'latin1'))
const fields = { sequence: 16, offset: 256, checksum: 448, json: 4_096 } as const

function checksumOf(copy: Buffer): Buffer {
  return sha256(copy.subarray(0, fields.checksum), Buffer.alloc(64), copy.subarray(fields.checksum + 64))
}

function copiesOf(header: Uint8Array): readonly Buffer[] {
  return magics.map((_, index) =>
    Buffer.from(header.subarray(index * luksCopyBytes).subarray(0, luksCopyBytes)),
  )
}

/** -1 for a damaged copy. */
function sequenceOf(copy: Buffer): number {
  const isWhole = copy.subarray(fields.checksum, fields.checksum + 32).equals(checksumOf(copy))
  return isWhole ? Number(copy.readBigUInt64BE(fields.sequence)) : -1
}

/** The copy that counts; undefined if both are damaged. */
function newestOf(header: Uint8Array): { readonly copy: Buffer; readonly index: number } | undefined {
  const copies = copiesOf(header)
  const [first = -1, second = -1] = copies.map(sequenceOf)
  const index = second > first ? 1 : 0
  return Math.max(first, second) < 0 ? undefined : { copy: copies[index]!, index }
}

function metadataOf(copy: Buffer): Metadata {
  return JSON.parse(copy.toString('utf8', fields.json).replace(/\0[^]*/, '')) as Metadata
}

/** Whether a partition is encrypted, even if its header is damaged. */
export async function isEncrypted(disk: Readable, { offset }: DiskRegion): Promise<boolean> {
  const copies = copiesOf(await disk.read(offset, 2 * luksCopyBytes))
  return copies.some((copy, index) => copy.subarray(0, 6).equals(magics[index]!))
}

/** Empty if there is no such token, or no readable header. */
export async function readToken(
  disk: Readable,
  { offset }: DiskRegion,
  type: keyof Tokens,
): Promise<readonly string[]> {
  const newest = newestOf(await disk.read(offset, 2 * luksCopyBytes))
  try {
    const { items } = Object.values(metadataOf(newest!.copy).tokens).find((each) => each.type === type)!
    return (items as unknown[]).filter((item) => typeof item === 'string')
  } catch {
    return []
  }
}

/** A copy of a header in which these tokens are replaced. Throws ERR_DISK. */
export function withTokens(header: Uint8Array, tokens: Partial<Tokens>): Buffer {
  const refuse = (detail: string): MusterError =>
    new MusterError('ERR_DISK', { disk: 'the LUKS2 header', detail })
  const newest = newestOf(header)?.copy
  if (newest === undefined) throw refuse('both copies are damaged')
  const metadata = metadataOf(newest)
  const all = [
    ...Object.values(metadata.tokens).filter(({ type }) => !Object.hasOwn(tokens, type)),
    ...Object.entries(tokens).map(([type, items]) => ({ type, keyslots: [], items })),
  ]
  const json = Buffer.from(JSON.stringify({ ...metadata, tokens: Object.fromEntries(all.entries()) }))
  if (json.length >= luksCopyBytes - fields.json) throw refuse('it has no room for more tokens')
  const result = Buffer.from(header)
  for (const [index, magic] of magics.entries()) {
    const copy = result.subarray(index * luksCopyBytes, (index + 1) * luksCopyBytes).fill(0)
    newest.copy(copy, 0, 0, fields.json)
    magic.copy(copy)
    json.copy(copy, fields.json)
    copy.writeBigUInt64BE(newest.readBigUInt64BE(fields.sequence) + 1n, fields.sequence)
    copy.writeBigUInt64BE(BigInt(index * luksCopyBytes), fields.offset)
    checksumOf(copy).copy(copy, fields.checksum)
  }
  return result
}

/** Replaces tokens on a disk, unless both copies have them. After a power loss at any write, one copy is whole. Throws ERR_DISK. */
export async function writeTokens(
  disk: Pick<DiskTarget, 'read' | 'write' | 'flush'>,
  { offset }: DiskRegion,
  tokens: Partial<Tokens>,
): Promise<void> {
  // Drops what is cached of the disk.
  await disk.flush()
  const before = await disk.read(offset, 2 * luksCopyBytes)
  const same = await Promise.all(
    Object.entries(tokens).map(
      async ([type, items]) =>
        String(await readToken(disk, { offset, bytes: 0 }, type as keyof Tokens)) === String(items),
    ),
  )
  if (same.every(Boolean) && new Set(copiesOf(before).map(sequenceOf)).size === 1) return
  const copies = copiesOf(withTokens(before, tokens))
  // An earlier power loss may have torn the other copy, so the one that counts is written last.
  const last = newestOf(before)!.index
  for (const index of [1 - last, last]) {
    await disk.write(offset + index * luksCopyBytes, copies[index]!)
    await disk.flush()
  }
}
