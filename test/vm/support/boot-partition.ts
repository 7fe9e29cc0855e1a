import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { closeSync, ftruncateSync, openSync, readSync, writeSync } from 'node:fs'
import { parseEntryName } from '../../../src/os/model/entry-name.ts'
import { espPaths, loaderPaths } from '../../../src/os/model/layout.ts'
import type { UkiFacts } from '../../../src/os/model/uki.ts'
import { readUki } from '../../../src/os/model/uki.ts'
import type { DiskEvent } from './volatile-disk.ts'
import { sectorBytes } from './volatile-disk.ts'
import type { DiskRange, Remnant } from './write-log.ts'

// Reads what power losses leave of a boot partition as firmware does, with mtools.

/** A file that firmware or the loader would start. */
export interface BootFile {
  /** Path on the partition. */
  readonly path: string
  readonly bytes: number
  readonly hash: string
  readonly uki: UkiFacts | undefined
}

/** Consecutive sectors, and for each the write that it holds: the index of the write plus 1; 0 is none. */
interface Sectors {
  readonly first: number
  readonly writes: Uint8Array
}

/** What was found, and all sectors on which this may depend. */
interface Reading {
  readonly looked: readonly Sectors[]
  readonly files: readonly BootFile[]
}

/**
 * A boot partition for simulated power losses. mtools run once for each state that they can distinguish: if all sectors
 * on which a result depended are the same again, the result is too.
 */
export class BootPartition {
  readonly #range: DiskRange
  readonly #events: readonly DiskEvent[]
  readonly #path: string
  readonly #file: number
  readonly #readings: Reading[] = []
  /** For each sector, the write that the file holds now. */
  #held: Int32Array

  /** `path`: a scratch file. `events`: all writes that there will ever be, to a partition that was empty. */
  constructor(path: string, range: DiskRange, events: readonly DiskEvent[]) {
    this.#path = path
    this.#range = range
    this.#events = events
    this.#held = new Int32Array(range.bytes / sectorBytes)
    this.#file = openSync(path, 'w+')
    ftruncateSync(this.#file, range.bytes)
  }

  /** How often mtools had to read the partition. */
  get readings(): number {
    return this.#readings.length
  }

  /** The loaders and boot entries that a power loss left. */
  read(remains: readonly Remnant[]): readonly BootFile[] {
    const held = this.#sectorsOf(remains)
    const known = this.#readings.findLast(({ looked }) =>
      looked.every(({ first, writes }) => bytesOf(held, first, writes.length / 4).equals(writes)),
    )
    if (known !== undefined) return known.files
    this.#put(held)
    const { files, ranges } = this.#ask()
    const looked = ranges.map(([first, count]) => ({
      first,
      writes: Buffer.from(bytesOf(held, first, count)),
    }))
    this.#readings.push({ looked, files })
    return files
  }

  close(): void {
    closeSync(this.#file)
  }

  #sectorsOf(remains: readonly Remnant[]): Int32Array {
    const held = new Int32Array(this.#held.length)
    for (const { event, offset, data } of remains) {
      const first = (offset - this.#range.offset) / sectorBytes
      if (first >= 0 && first < held.length) held.fill(event + 1, first, first + data.length / sectorBytes)
    }
    return held
  }

  /** Changes the file to this state. */
  #put(held: Int32Array): void {
    for (let first = 0; first < held.length; first++) {
      if (held[first] === this.#held[first]) continue
      const write = held[first]!
      let end = first + 1
      while (held[end] === write && this.#held[end] !== write) end++
      const bytes = (end - first) * sectorBytes
      writeSync(this.#file, this.#dataOf(write, first, bytes), 0, bytes, first * sectorBytes)
      first = end - 1
    }
    this.#held = held
  }

  #dataOf(write: number, sector: number, bytes: number): Buffer {
    if (write === 0) return Buffer.alloc(bytes)
    const event = this.#events[write - 1]
    if (event?.kind !== 'write') throw new Error(`event ${write - 1} is no write`)
    const start = this.#range.offset + sector * sectorBytes - event.offset
    return event.data.subarray(start, start + bytes)
  }

  /** What mtools find, and the sectors on which that may depend, as first sector and count. */
  #ask(): { readonly files: readonly BootFile[]; readonly ranges: readonly (readonly [number, number])[] } {
    const listed = this.#mtools('mdir', '-/', '-b', '::/').toString().split('\n')
    const paths = listed.flatMap((line) => (line.startsWith('::/') ? [line.slice(3)] : []))
    const wanted = paths.filter(isStarted)
    const files = wanted.map((path): BootFile => {
      const bytes = this.#mtools('mcopy', '-n', `::/${path}`, '-')
      const hash = createHash('sha256').update(bytes).digest('hex')
      return { path, bytes: bytes.length, hash, uki: readUki(bytes) }
    })
    const places = ['', ...paths.filter((path) => path.endsWith('/')), ...wanted].map((path) => `::/${path}`)
    const chains = this.#mtools('mshowfat', ...places).toString()
    const boot = Buffer.alloc(sectorBytes)
    readSync(this.#file, boot, 0, sectorBytes, 0)
    const [clusterSectors, reserved, tables] = [boot[13]!, boot.readUInt16LE(14), boot[16]!]
    const firstCluster = reserved + tables * boot.readUInt32LE(36)
    const clusters = [...chains.matchAll(/<(\d+)(?:-(\d+))?>/g)].map(([, first, last = first]) => {
      const count = Number(last) - Number(first) + 1
      return [firstCluster + (Number(first) - 2) * clusterSectors, count * clusterSectors] as const
    })
    // If a cluster chain cannot be followed, the result may depend on any sector.
    const isKnown = chains.trimEnd().split('\n').length === places.length
    return { files, ranges: isKnown ? [[0, firstCluster], ...clusters] : [[0, this.#held.length]] }
  }

  #mtools(program: string, ...argv: readonly string[]): Buffer {
    const [option = '', ...rest] = argv
    const words = option.startsWith('-') ? [option, '-i', this.#path, ...rest] : ['-i', this.#path, ...argv]
    return spawnSync(program, words, {
      maxBuffer: 2 ** 29,
      // Firmware accepts an odd geometry too.
      env: { ...process.env, MTOOLS_SKIP_CHECK: '1' },
    }).stdout
  }
}

/** Whether firmware or the loader may start a file with this path. */
function isStarted(path: string): boolean {
  const name = path.startsWith(`${espPaths.entries}/`) ? path.slice(espPaths.entries.length + 1) : undefined
  return name === undefined
    ? loaderPaths('x86_64').includes(path)
    : name !== '' && !name.includes('/') && parseEntryName(name) !== undefined
}

function bytesOf(held: Int32Array, first: number, count: number): Buffer {
  return Buffer.from(held.buffer, first * 4, count * 4)
}
