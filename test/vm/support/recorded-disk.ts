import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { tableRegions } from '../../../src/os/model/gpt.ts'
import { imageFiles, partitionNames } from '../../../src/os/model/layout.ts'
import { edgeBytes } from '../../../src/os/model/partitions.ts'
import { readUki } from '../../../src/os/model/uki.ts'
import { readTable, regionOf } from '../../../src/os/install/read-table.ts'
import type { DiskEvent, VolatileDisk } from './volatile-disk.ts'
import { sectorBytes } from './volatile-disk.ts'
import type { DiskRange } from './write-log.ts'
import { WriteLog } from './write-log.ts'
import { isoOf, type VariantName } from './images.ts'

/** Files of an image on the boot partition. */
export interface BootImage {
  readonly imageId: string
  readonly files: Readonly<Record<'loader' | 'installed' | 'recovery', Buffer>>
}

/** What an emulated machine wrote to its disk while it installed A and upgraded to B, if a boot depends on it. */
export interface RecordedDisk {
  readonly bytes: number
  readonly esp: DiskRange
  /** Writes to both ends of the disk and to the boot partition, and flushes. */
  readonly events: readonly DiskEvent[]
  /** Number of events at the beginning that only write what the disk held before. */
  readonly heldBefore: number
  /** Number of events after which these were complete and on stable storage. */
  readonly wholeAfter: Readonly<Record<'a' | 'b' | 'recovery' | 'data', number>>
  readonly a: BootImage
  readonly b: BootImage
}

export function bootImage(name: VariantName): BootImage {
  const file = (path: string): Buffer => readFileSync(join(dirname(isoOf(name)), 'image', path))
  const installed = file(imageFiles.installed)
  return {
    imageId: readUki(installed)!.imageId,
    files: { loader: file(imageFiles.loader), installed, recovery: file(imageFiles.recovery) },
  }
}

/** Default size of the boot partition, which is the first one. */
const espBytes = 512 * 2 ** 20

/** Records everything that decides which system a disk boots, starting with its current content. */
export class DiskRecorder {
  readonly #disk: VolatileDisk
  readonly #log: WriteLog
  readonly #heldBefore: number

  constructor(disk: VolatileDisk) {
    this.#disk = disk
    const kept: readonly DiskRange[] = [
      { offset: 0, bytes: edgeBytes + espBytes },
      { offset: disk.bytes - edgeBytes, bytes: edgeBytes },
    ]
    this.#log = new WriteLog(kept)
    for (const { offset, bytes } of kept) {
      for (let at = offset; at < offset + bytes; at += edgeBytes) {
        const data = disk.read(at, edgeBytes)
        if (data.some((byte) => byte !== 0)) this.record({ kind: 'write', offset: at, data, isForced: true })
      }
    }
    this.record({ kind: 'flush' })
    this.#heldBefore = this.#log.events.length
  }

  record(event: DiskEvent): void {
    this.#log.record(event)
  }

  /** Completes the record of a disk that is installed and has been upgraded to image B. */
  async finish(images: Pick<RecordedDisk, 'a' | 'b'>): Promise<RecordedDisk> {
    const events = this.#log.events.slice()
    const geometry = { sizeBytes: this.#disk.bytes, sectorBytes }
    const table = await readTable({
      ...geometry,
      read: async (offset, bytes) => this.#disk.read(offset, bytes),
    })
    const range = (name: string): DiskRange => regionOf(table!, name, geometry)!
    const durable = (name: string, before?: number): number => this.#log.durableAfter(range(name), before)
    // After everything else, an installation writes the tables, beginning with the backup.
    const { backup } = tableRegions(geometry)
    const tableAt = events.findLastIndex(
      (event) => event.kind === 'write' && event.offset + event.data.length > backup.offset,
    )
    const { config, persistent, slotA, slotB, recovery } = partitionNames
    return {
      bytes: this.#disk.bytes,
      esp: range(partitionNames.esp),
      events,
      heldBefore: this.#heldBefore,
      wholeAfter: {
        a: durable(slotA),
        b: durable(slotB),
        recovery: durable(recovery),
        data: Math.max(durable(config, tableAt), durable(persistent, tableAt)),
      },
      ...images,
    }
  }
}
