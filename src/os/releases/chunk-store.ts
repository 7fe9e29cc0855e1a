import type { Hash } from '../../core/model/ids.ts'
import type { Release } from '../../core/model/rollout.ts'
import type { ImagePlace, SlotsState } from '../model/slots.ts'
import type { BootEntries, DiskRegion, DiskTarget, ImageSource } from '../ports.ts'

/** Where an installed machine has its chunks: in slots, in boot entries, and a few small ones in a directory. */
export interface ChunkStoreInit {
  readonly disk: Pick<DiskTarget, 'read'>
  readonly entries: Pick<BootEntries, 'list' | 'read'>
  /** `places` and `state` of an `InstalledMachine`. */
  readonly places: Readonly<Record<ImagePlace, DiskRegion>>
  readonly state: Pick<SlotsState, 'boot' | 'entries'>
  /** `/config/releases`, below the root of the machine. */
  readonly directory: string
}

/** How a machine gets what it does not have. */
export interface ChunkWork {
  /** Rejects when no peer has the chunk, or when `signal` ends the work. */
  readonly fetch: (chunk: Hash) => Promise<Uint8Array>
  readonly signal: AbortSignal
}

/** An image that can be handed out in chunks. */
export interface OfferedImage {
  readonly release: Release
  /** The list of its chunks, encoded: the chunk that `release.pieces` names. */
  readonly list: Uint8Array
  /** A chunk, or the list; undefined: it is not in this image. */
  read(chunk: Hash): Promise<Uint8Array | undefined>
}

/** The chunks on one machine. What it reads is checked, so that slots may be written and entries renamed meanwhile. */
export interface ChunkStore {
  /** Serves peers a chunk of the running image, of a staged one, or of a partly written one. */
  read(chunk: Hash): Promise<Uint8Array | undefined>
  /**
   * Opens a release as a source of files: what this machine has is read here, the rest is fetched. Also keeps what no slot
   * will hold (the list, the manifest, its signature), so that this node can serve peers immediately and an interrupted
   * download can resume. A node serves only releases that it has opened, so open the running release too.
   */
  open(release: Release, work: ChunkWork): Promise<ImageSource>
  /** Removes what was kept of all other releases but the one that runs. */
  keepOnly(lists: readonly Hash[]): Promise<void>
}
