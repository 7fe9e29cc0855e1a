import type { LanSpec } from './spec.ts'

/** What a disk says of itself. */
export interface DiskHealth {
  /** Such as `/dev/sda`. */
  readonly device: string
  readonly model: string
  readonly serial: string
  /** Its own verdict. */
  readonly isFailing: boolean
  /** Reads that it could not correct, and sectors that are waiting to be replaced. */
  readonly mediaErrors: number
  /** The vendor's estimate; 0 if it has none. */
  readonly percentUsed: number
}

/** Port: the disks that hold this node's data. */
export interface DiskProbe {
  /** The best time of a small synced write at the start of the agent; undefined if it could not write. */
  readonly firstSyncMs: number | undefined
  /** A card may ignore flushes, and so seem fast. */
  readonly isCard: boolean
  syncMs(): Promise<number | undefined>
  /** Without the disks that have no health data, or sleep. */
  health(): Promise<readonly DiskHealth[]>
}

export interface LanCard {
  readonly name: string
  readonly mac: string
  readonly hasCarrier: boolean
  /** IPv4, without link-local ones. */
  readonly addresses: readonly string[]
}

/** A fixed address for one card. */
export interface LanSetting extends Omit<LanSpec, 'addresses'> {
  readonly mac: string
  readonly address: string
}

/** Port: the wired cards of a machine with the muster OS. */
export interface LanLinks {
  cards(): readonly LanCard[]
  /** The MAC address of another device that answers for an address. It takes a few seconds. */
  holderOf(address: string, card: LanCard): Promise<string | undefined>
  /** What was last set in this boot. */
  current(): LanSetting | undefined
  set(setting: LanSetting | undefined): Promise<void>
}
