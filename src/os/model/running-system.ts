import { partitionNames } from './layout.ts'
import type { BootFacts, ImagePlace } from './slots.ts'

/** What the initrd wrote about this boot, and what it was started from. */
export interface RunningSystem {
  readonly boot: BootFacts
  /** Path of the disk, or of the install media. */
  readonly disk: string
  /** Name of the partition that holds the image. */
  readonly partition: string
}

const places: Readonly<Record<string, ImagePlace>> = {
  [partitionNames.slotA]: 'a',
  [partitionNames.slotB]: 'b',
  [partitionNames.recovery]: 'recovery',
}

/** Reads the text of `systemPaths.boot`. Undefined if this system does not run from a muster image. */
export function parseRunningSystem(text: string | undefined): RunningSystem | undefined {
  try {
    const found = JSON.parse(text ?? '') as Record<string, unknown>
    const { mode } = found
    if (mode !== 'installed' && mode !== 'live' && mode !== 'recovery') return undefined
    const [imageId = '', disk = '', partition = ''] = ['imageId', 'disk', 'partition'].map((key) =>
      String(found[key] ?? ''),
    )
    return { boot: { mode, imageId, place: places[partition] }, disk, partition }
  } catch {
    return undefined
  }
}
