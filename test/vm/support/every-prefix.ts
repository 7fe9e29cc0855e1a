import { createHash } from 'node:crypto'
import { rmSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { expect } from 'vitest'
import { readTableState } from '../../../src/os/install/read-table.ts'
import type { BootOutcome, ModelEntry, ModelSlot } from '../../support/ports/boot-model.ts'
import { bootUntilSettled } from '../../support/ports/boot-model.ts'
import { chooseDisk } from '../../../src/os/model/disk-choice.ts'
import { espPaths, loaderPaths } from '../../../src/os/model/layout.ts'
import type { DiskEvent } from './volatile-disk.ts'
import { remainsAfter, type Remnant } from './write-log.ts'
import { MemoryDiskTarget } from '../../support/ports/memory-disk.ts'
import { probedFacts } from '../../os/install/support/media.ts'
import type { BootFile } from './boot-partition.ts'
import { BootPartition } from './boot-partition.ts'
import type { BootImage, RecordedDisk } from './recorded-disk.ts'

// Simulates a power loss after every single write and flush of a recorded disk, and determines what the machine boots.

/** Result of a power loss: the medium installs again, or this image runs. */
export type End = 'medium' | 'a' | 'b'

export interface PrefixReport {
  /** Number of simulated power losses. */
  readonly cuts: number
  /** How often mtools had to read the boot partition. */
  readonly readings: number
  /** Results of a power loss after each number of events. There are several if something was not flushed. */
  readonly ends: readonly ReadonlySet<End>[]
  /** Power losses after which no verified image boots. */
  readonly failures: readonly string[]
}

export interface PrefixOptions {
  /** Path of a scratch file. */
  readonly scratch: string
  readonly random: () => number
  /** Number of random losses to try if something was not flushed, besides losing all of it and nothing of it. */
  readonly draws: number
  /** Stops at the first failure, for disks that are expected to fail. */
  readonly stopAtFirst?: boolean
}

/** Simulates a power loss after every prefix of the recorded events. */
export async function cutAfterEveryWrite(disk: RecordedDisk, options: PrefixOptions): Promise<PrefixReport> {
  const { events } = disk
  const partition = new BootPartition(options.scratch, disk.esp, events)
  const judge = new Judge(disk, partition)
  const failures: string[] = []
  const ends: Set<End>[] = []
  let cuts = 0
  const report = (): PrefixReport => ({ cuts, readings: partition.readings, ends, failures })
  try {
    for (let count = disk.heldBefore; count <= events.length; count++) {
      // Between the power losses, this process can serve the disk of a running machine.
      await setImmediate()
      const found = new Set<End>()
      ends.push(found)
      for (const random of lotsAfter(events[count - 1], options)) {
        cuts++
        const end = await judge.endOf(remainsAfter(events, count, random), count)
        if (end === 'medium' || end === 'a' || end === 'b') found.add(end)
        else failures.push(`after ${count} of ${events.length} events: ${end.failure}`)
        if (options.stopAtFirst === true && failures.length > 0) return report()
      }
    }
    return report()
  } finally {
    partition.close()
    rmSync(options.scratch)
  }
}

/** Expects no failures, B at the end, and results that, where there is only one, move from medium to A to B. */
export function expectOrder({ ends, failures }: PrefixReport): void {
  expect(failures).toEqual([])
  expect(ends.at(-1)).toEqual(new Set(['b']))
  const order: readonly End[] = ['medium', 'a', 'b']
  const sure = ends.flatMap((found) => (found.size === 1 ? [order.indexOf([...found][0]!)] : []))
  expect(sure).toEqual(sure.toSorted((x, y) => x - y))
  expect(sure).toContain(order.indexOf('a'))
}

/** Immediately after a flush, only one state is possible. */
function lotsAfter(last: DiskEvent | undefined, { random, draws }: PrefixOptions): readonly (() => number)[] {
  const [nothing, all] = [(): number => 0, (): number => 0.5]
  return last?.kind === 'write' ? [all, nothing, ...Array.from({ length: draws }, () => random)] : [all]
}

class Judge {
  readonly #disk: RecordedDisk
  readonly #partition: BootPartition
  /** Results for both ends of the disk, by the writes that they hold. */
  readonly #tables = new Map<string, 'table' | 'medium' | { readonly failure: string }>()
  readonly #signed: ReadonlySet<string>
  readonly #loader: string

  constructor(disk: RecordedDisk, partition: BootPartition) {
    this.#disk = disk
    this.#partition = partition
    const { a, b } = disk
    this.#loader = sha256(a.files.loader)
    this.#signed = new Set([a, b].flatMap(({ files }) => [files.installed, files.recovery].map(sha256)))
  }

  async endOf(remains: readonly Remnant[], count: number): Promise<End | { readonly failure: string }> {
    const { esp, a, b } = this.#disk
    const edges = remains.filter(({ offset }) => offset < esp.offset || offset >= esp.offset + esp.bytes)
    const key = edges.map(({ event, offset, data }) => `${event} ${offset} ${data.length}`).join()
    const table = this.#tables.get(key) ?? (await this.#lookAtTable(edges))
    this.#tables.set(key, table)
    if (table !== 'table') return table
    const outcome = this.#boot(this.#partition.read(remains), count)
    if (outcome.kind === 'system' && outcome.mode === 'installed') {
      if (outcome.imageId === a.imageId) return 'a'
      if (outcome.imageId === b.imageId) return 'b'
    }
    return { failure: JSON.stringify(outcome) }
  }

  /** Without a table the machine boots its medium, which installs if it considers the disk empty. */
  async #lookAtTable(edges: readonly Remnant[]): Promise<'table' | 'medium' | { readonly failure: string }> {
    const disk = new MemoryDiskTarget({ sizeBytes: this.#disk.bytes })
    for (const { offset, data } of edges) await disk.write(offset, data)
    const { kind } = await readTableState(disk)
    if (kind === 'whole') return 'table'
    const facts = { ...probedFacts(disk, '/dev/vda'), hasInstallation: kind === 'cut' }
    const choice = chooseDisk([facts], {
      device: 'auto',
      minimumBytes: 0,
      wipe: 'none',
      reinstall: 'never',
      medium: undefined,
      wasInstalled: false,
    })
    // The medium repairs the table and boots the disk.
    if (choice.kind === 'boot-installed') return 'table'
    return choice.kind === 'install' ? 'medium' : { failure: `the medium does not install: ${choice.reason}` }
  }

  #boot(files: readonly BootFile[], count: number): BootOutcome {
    const { wholeAfter, a, b } = this.#disk
    const slot = (place: ModelSlot['place'], { imageId }: BootImage): ModelSlot => {
      const isWhole = count >= wholeAfter[place]
      return { place, mounts: isWhole ? imageId : undefined, verifies: isWhole }
    }
    const entries = files.flatMap(({ path, bytes, hash, uki }): ModelEntry[] =>
      path.startsWith(`${espPaths.entries}/`)
        ? [{ name: path.slice(espPaths.entries.length + 1), bytes, uki, whole: this.#signed.has(hash) }]
        : [],
    )
    return bootUntilSettled({
      hasTable: true,
      hasLoader: loaderPaths('x86_64').every((loader) =>
        files.some(({ path, hash }) => path === loader && hash === this.#loader),
      ),
      entries,
      slots: [slot('a', a), slot('b', b), slot('recovery', a)],
      hasData: count >= wholeAfter.data,
    }).outcome
  }
}

function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}
