import type { Codec } from './codec.ts'
import { list, oneOf, struct, text } from './codec.ts'
import type { Hash, NodeId } from './ids.ts'

// What a machine that runs from install media shows to an operator, and the one request that it accepts.

/** A disk with data, which the installer would use if the owner agreed. */
export interface ErasableDisk {
  /** Digest of the disk's identity and partitions. */
  readonly id: string
  readonly path: string
  /** Size, model and serial number. */
  readonly hardware: string
  /** For example `2 partitions: vfat, ext4 "home"`. */
  readonly content: string
}

export interface InstallerStatus {
  readonly hostname: string
  readonly state: 'starting' | 'installing' | 'installed' | 'stopped'
  readonly message: string
  readonly erasable: readonly ErasableDisk[]
}

/** One digit selects a disk at the machine's keyboard. */
export const erasableMax = 9
export const installerTextMax = 1_024

const line = text(4 * installerTextMax)

export const installerStatusCodec: Codec<InstallerStatus> = struct({
  hostname: line,
  state: oneOf('starting', 'installing', 'installed', 'stopped'),
  message: line,
  erasable: list(struct({ id: text(64), path: line, hardware: line, content: line }), erasableMax),
})

/** What the operator key signs, under the label `muster/erase/1`. The machine's id lasts for one boot at most. */
export function eraseClaim(networkId: Hash, machine: NodeId, disk: string): object {
  return { networkId, machine, disk }
}

export function erasableText({ path, hardware, content }: ErasableDisk): string {
  return `${path} (${hardware}) holds ${content}`
}

/** What a person types to confirm. */
export function expectedAnswer(disks: readonly ErasableDisk[]): string {
  return disks.length === 1 ? '"erase"' : `"erase 1" to "erase ${disks.length}"`
}

/** The disk that a typed answer confirms. Among several, it must give the number. */
export function diskAnswered(answer: string, disks: readonly ErasableDisk[]): ErasableDisk | undefined {
  const match = /^erase *(\d)?$/i.exec(answer.trim())
  return match === null ? undefined : disks[Number(match[1] ?? (disks.length === 1 ? 1 : 0)) - 1]
}
