import type { DiskGeometry, Gpt, GptExtent } from './gpt.ts'
import { decodeGpt, encodeGpt, isProtectiveMbr } from './gpt.ts'
import { espLabel } from './layout.ts'

// Who owns a disk, according to its partition table. The copy at its end can survive when another system takes the
// disk: it counts only if nothing else is at the beginning.

/** The partition table, as both ends of a disk show it. */
export type FoundTable =
  /** No copy of a table can be read. */
  | { readonly kind: 'none' }
  /** The first copy is whole, and the first sector leads to it. */
  | { readonly kind: 'whole'; readonly table: Gpt }
  /**
   * Parts of the beginning are missing, and nothing else is in their place, as after a power loss. `missing` completes
   * the table: write each batch, and sync it before the next.
   */
  | { readonly kind: 'cut'; readonly table: Gpt; readonly missing: readonly (readonly GptExtent[])[] }
  /** A copy can be read, but the beginning holds something else: another system has taken the disk. */
  | { readonly kind: 'stale'; readonly table: Gpt }

/** Both ends of a disk: the bytes of its `tableRegions`. */
export interface TableBytes {
  readonly primary: Uint8Array
  readonly backup: Uint8Array
}

/** Looks for a table at both ends of a disk. */
export function findTable({ primary, backup }: TableBytes, disk: DiskGeometry): FoundTable {
  const { sectorBytes } = disk
  const first = decodeGpt(
    primary.subarray(sectorBytes, 2 * sectorBytes),
    primary.subarray(2 * sectorBytes),
    1,
  )
  if (first !== undefined && isProtectiveMbr(primary.subarray(0, sectorBytes)))
    return { kind: 'whole', table: first }
  const lastLba = Math.floor(disk.sizeBytes / sectorBytes) - 1
  const table = first ?? decodeGpt(backup.subarray(-sectorBytes), backup.subarray(0, -sectorBytes), lastLba)
  if (table === undefined) return { kind: 'none' }
  const { protectiveMbr, primaryEntries, primaryHeader } = encodeGpt(table, disk)
  // A readable first copy is not rewritten: other partitioning tools write parts of it differently.
  const batches = first === undefined ? [[protectiveMbr, primaryEntries], [primaryHeader]] : [[protectiveMbr]]
  const missing = batches.map((batch) =>
    batch.filter((part) => compareExtent(primary, part, sectorBytes) !== 'whole'),
  )
  const isForeign = missing.flat().some((part) => compareExtent(primary, part, sectorBytes) === 'foreign')
  if (isForeign) return { kind: 'stale', table }
  return { kind: 'cut', table, missing: missing.filter((batch) => batch.length > 0) }
}

/**
 * Whether a disk was muster's, and its table is unreadable although nobody has erased it: both copies are damaged, or an
 * enclosure shows other sectors. Whatever erases a table (a reset, the installer, wipefs) clears the signatures of the first
 * and the last sector, and an installation sets them only when one copy is complete.
 * @param firstPartition the first sector of where muster's first partition begins
 */
export function isLostTable(ends: TableBytes, firstPartition: Uint8Array, disk: DiskGeometry): boolean {
  const { primary, backup } = ends
  const signatures = [...primary.subarray(510, 512), ...backup.subarray(-disk.sectorBytes).subarray(0, 8)]
  if (signatures.every((byte) => byte === 0) || findTable(ends, disk).kind !== 'none') return false
  return (
    [primary, backup].some((end) =>
      /muster-(persistent|data-)/.test(new TextDecoder('utf-16le').decode(end)),
    ) || new TextDecoder('latin1').decode(firstPartition).includes(espLabel)
  )
}

/** What is in the place of an extent: the extent, part of it with zeroes where sectors are missing, or something else. */
function compareExtent(
  disk: Uint8Array,
  { offset, bytes }: GptExtent,
  sectorBytes: number,
): 'whole' | 'unwritten' | 'foreign' {
  let state: 'whole' | 'unwritten' = 'whole'
  for (let at = 0; at < bytes.byteLength; at += sectorBytes) {
    const found = disk.subarray(offset + at, offset + at + sectorBytes)
    const wanted = bytes.subarray(at, at + sectorBytes)
    if (found.every((byte, index) => byte === wanted[index])) continue
    if (found.some((byte) => byte !== 0)) return 'foreign'
    state = 'unwritten'
  }
  return state
}
