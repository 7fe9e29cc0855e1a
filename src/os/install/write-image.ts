import { pipe } from 'it-pipe'
import { unfinishedEnding } from '../model/entry-name.ts'
import { imageFiles } from '../model/layout.ts'
import type { ImagePlace } from '../model/slots.ts'
import { readUki, ukiHeadBytes } from '../model/uki.ts'
import type { BootEntries, DiskRegion } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { encodeRecords } from '../model/records.ts'
import type { InstalledComponents, InstalledMachine } from './inspect.ts'
import { holds, readRecords } from './inspect.ts'
import type { OpenImage } from './open-image.ts'
import {
  checkDigest,
  chunkBytesDefault,
  countBytes,
  digestOfEntry,
  drain,
  inChunks,
  readRegion,
} from './stages.ts'
import type { Step } from './steps.ts'

/** Where an image goes on an installed disk. */
export interface ImageTarget {
  readonly place: ImagePlace
  /** The image's boot entry for this place. */
  readonly file: typeof imageFiles.installed | typeof imageFiles.recovery
  /** File name of the boot entry. */
  readonly entry: string
  /** Boot entries that are removed before the place is written. */
  readonly discard: readonly string[]
}

const blockBytes = 4_096

/** Writes an image to a place that nothing boots, and reads it back. One rename of `file` then makes it start. */
export class ImageWriter {
  readonly #components: InstalledComponents & { readonly image: OpenImage }
  readonly #machine: InstalledMachine
  readonly #target: ImageTarget
  readonly #name: string
  readonly #chunkBytes: number
  /** Name under which the boot entry is written: the loader ignores it. */
  readonly file: string
  /** The image's first block. It is written last, so that a half-written place does not count as an image. */
  #firstBlock: Uint8Array | undefined

  constructor(
    components: InstalledComponents & { readonly image: OpenImage },
    machine: InstalledMachine,
    target: ImageTarget,
    chunkBytes: number = chunkBytesDefault,
  ) {
    this.#components = components
    this.#machine = machine
    this.#target = target
    this.#name = target.place === 'recovery' ? 'the recovery slot' : `slot ${target.place}`
    this.#chunkBytes = chunkBytes
    const names = new Set(machine.state.entries.map(({ name }) => name))
    this.file = freeName(`${target.entry}${unfinishedEnding}`, names)
  }

  /** All steps in order. After the last one, everything is durable, and the machine starts what it did before. */
  steps(moved: (bytes: number) => void): readonly Step[] {
    const name = this.#name
    return [
      {
        name: 'discard',
        title: `removing the old boot entries of ${name}`,
        run: () => this.#discardEntries(),
      },
      { name: 'write-slot', title: `writing ${name}`, run: () => this.#writeSlot(moved) },
      { name: 'verify-slot', title: `verifying ${name}`, run: () => this.#verifySlot(moved) },
      { name: 'write-entry', title: 'writing the boot entry', run: () => this.#writeEntry(moved) },
      { name: 'verify-entry', title: 'verifying the boot entry', run: () => this.#verifyEntry() },
    ]
  }

  async #discardEntries(): Promise<void> {
    const { discard } = this.#target
    const { records } = await readRecords(this.#components)
    if (records.prepared && discard.includes(records.prepared.file))
      await this.#components.records.save(encodeRecords({ ...records, prepared: null }))
    await discardEntries(this.#components.entries, discard, this.#machine)
  }

  async #writeSlot(moved: (bytes: number) => void): Promise<void> {
    const { disk, image } = this.#components
    const { offset } = this.#region
    await disk.write(offset, new Uint8Array(blockBytes))
    await disk.flush()
    await pipe(image.open(imageFiles.root), inChunks(this.#chunkBytes), countBytes(moved), async (source) => {
      let at = 0
      for await (const chunk of source) {
        if (at === 0) this.#firstBlock = new Uint8Array(chunk.subarray(0, blockBytes))
        const kept = at === 0 ? blockBytes : 0
        if (chunk.byteLength > kept) await disk.write(offset + at + kept, chunk.subarray(kept))
        at += chunk.byteLength
      }
    })
    await disk.flush()
  }

  async #verifySlot(moved: (bytes: number) => void): Promise<void> {
    const { disk, image } = this.#components
    const { offset } = this.#region
    const expected = image.manifest.files[imageFiles.root]
    const first = this.#firstBlock ?? new Uint8Array(0)
    const rest = { offset: offset + first.byteLength, bytes: expected.bytes - first.byteLength }
    const whole = async function* (chunkBytes: number): AsyncGenerator<Uint8Array> {
      yield first
      yield* readRegion(disk, rest, chunkBytes)
    }
    await pipe(whole(this.#chunkBytes), countBytes(moved), checkDigest(this.#name, expected), drain)
    await disk.write(offset, first)
    await disk.flush()
    if (!Buffer.from(await disk.read(offset, first.byteLength)).equals(first)) {
      throw new MusterError('ERR_IMAGE_DAMAGED', {
        file: this.#name,
        detail: 'its first block failed read-back verification',
      })
    }
  }

  async #writeEntry(moved: (bytes: number) => void): Promise<void> {
    const { entries, image } = this.#components
    const content = pipe(image.open(this.#target.file), inChunks(this.#chunkBytes), countBytes(moved))
    await entries.write(this.file, content)
    await entries.sync()
  }

  async #verifyEntry(): Promise<void> {
    const { disk, entries, image } = this.#components
    const expected = image.manifest.files[this.#target.file]
    if ((await digestOfEntry(entries, this.file)) !== expected.sha256) {
      throw new MusterError('ERR_IMAGE_DAMAGED', {
        file: this.file,
        detail: 'read-back verification failed',
      })
    }
    // Otherwise the machine would never find the image that it has just written, and would download it forever.
    const uki = readUki(await entries.read(this.file, ukiHeadBytes))
    if (uki?.imageId !== image.manifest.imageId || !(await holds(disk, this.#region, uki))) {
      throw new MusterError('ERR_IMAGE_DAMAGED', {
        file: imageFiles.root,
        detail: 'its hash tree does not match the id in its boot entry',
      })
    }
  }

  get #region(): DiskRegion {
    return this.#machine.places[this.#target.place]
  }
}

/** Makes a written boot entry one that the loader starts. */
export async function putInPlace(entries: BootEntries, file: string, entry: string): Promise<void> {
  // An interrupted rename can leave an empty file.
  const isLeft = (await entries.list()).some(({ name, bytes }) => name === entry && bytes === 0)
  if (isLeft) await entries.remove(entry)
  await entries.rename(file, entry)
  await entries.sync()
}

/**
 * Removes boot entries. After an interrupted rename, two files with equal bytes may share their clusters, and removing
 * one would free those of the other. Such a file is kept, under a name that the loader ignores.
 */
async function discardEntries(
  directory: BootEntries,
  discard: readonly string[],
  machine: Pick<InstalledMachine, 'state' | 'twins'>,
): Promise<void> {
  if (discard.length === 0) return
  const names = new Set(machine.state.entries.map(({ name }) => name))
  for (const name of discard) {
    if (!machine.twins.has(name)) await directory.remove(name)
    else if (!name.endsWith(unfinishedEnding)) {
      const hidden = freeName(`${name}.old`, names)
      names.add(hidden)
      await directory.rename(name, hidden)
    }
  }
  await directory.sync()
}

/** The name, or one like it that is not taken, with the same ending. */
function freeName(wanted: string, taken: ReadonlySet<string>): string {
  if (!taken.has(wanted)) return wanted
  const [, stem, ending] = /^(.*)(\.[^.]+)$/.exec(wanted) ?? ['', wanted, '']
  for (let number = 1; ; number++) {
    const name = `${stem}.${number}${ending}`
    if (!taken.has(name)) return name
  }
}
