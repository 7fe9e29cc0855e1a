// Proves that the power may fail after any single write of an installation and an upgrade, sector by sector: every
// prefix of what an emulated machine wrote is replayed, read with mtools, and judged by the boot model.
// `node scripts/record-disk.ts` recorded it; power.vm.ts judges what its own machine writes.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { DiskEvent } from './support/volatile-disk.ts'
import { remainsAfter } from './support/write-log.ts'
import { skipNote } from '../support/skip-note.ts'
import { BootPartition } from './support/boot-partition.ts'
import {
  cutAfterEveryWrite,
  expectOrder,
  type PrefixOptions,
  type PrefixReport,
} from './support/every-prefix.ts'
import { lots } from './support/lots.ts'
import { packedDiskPath, unpackDisk } from './support/packed-disk.ts'
import type { RecordedDisk } from './support/recorded-disk.ts'

const lacking = ['mdir', 'mcopy', 'mshowfat'].filter((tool) => spawnSync('which', [tool]).status !== 0)
const seed = Number(process.env['MUSTER_TEST_SEED'] ?? Math.floor(Math.random() * 2 ** 31))

describe.skipIf(lacking.length > 0)(`a power cut after every write${skipNote(lacking.join(', '))}`, () => {
  let directory = ''
  let disk: RecordedDisk
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'muster-prefix-'))
    disk = unpackDisk(readFileSync(packedDiskPath))
  })
  afterAll(() => rmSync(directory, { recursive: true, force: true }))

  const replay = (
    changed: Partial<RecordedDisk> = {},
    options: Partial<PrefixOptions> = {},
  ): Promise<PrefixReport> =>
    cutAfterEveryWrite(
      { ...disk, ...changed },
      { scratch: join(directory, 'esp.img'), random: lots(seed), draws: 2, ...options },
    )

  it('ends in the medium, in the old image or in the new one, in this order', async () => {
    const report = await replay()
    const { cuts, readings, ends } = report
    process.stdout.write(`MUSTER_TEST_SEED=${seed}: ${cuts} cuts, ${readings} different boot partitions\n`)
    expect(ends).toHaveLength(disk.events.length + 1)
    expect(ends[0]).toEqual(new Set(['medium']))
    expectOrder(report)
  })

  it('is judged as it would be if mtools were asked each time', () => {
    const [scratch, random] = [join(directory, 'esp.img'), lots(seed)]
    const newPartition = (path: string): BootPartition => new BootPartition(path, disk.esp, disk.events)
    const partition = newPartition(scratch)
    // From the upgrade on, where entries come and change their names.
    const counts = Array.from({ length: disk.events.length - disk.wholeAfter.b + 1 }, (_, index) => index)
    for (const count of counts) {
      const remains = remainsAfter(disk.events, disk.wholeAfter.b + count, random)
      const files = partition.read(remains)
      if (count % 15 !== 0) continue
      const fresh = newPartition(`${scratch}.fresh`)
      expect(fresh.read(remains)).toEqual(files)
      fresh.close()
    }
    expect(partition.readings).toBeLessThan(counts.length)
    partition.close()
  })

  it('is noticed where the new entry gets its name before its bytes are flushed', async () => {
    const events = disk.events.filter(({ kind }, index) => kind === 'write' || index < disk.wholeAfter.b)
    expect(events.length).toBeLessThan(disk.events.length)
    // Most is written in time all the same.
    const random = lots(1)
    const { failures } = await replay(
      { events, heldBefore: disk.wholeAfter.b },
      { random: () => (random() < 0.1 ? 0 : 0.5), draws: 10, stopAtFirst: true },
    )
    expect(failures).toMatchObject([expect.stringContaining('is not whole')])
  })

  it('is noticed where the partition table is written before all else', async () => {
    const { offset } = disk.esp
    const isTable = (event: DiskEvent): boolean =>
      event.kind === 'write' && (event.offset < offset || event.offset >= offset + disk.esp.bytes)
    const [table, others] = [disk.events.filter(isTable), disk.events.filter((event) => !isTable(event))]
    const { failures } = await replay({ events: [...table, ...others] }, { stopAtFirst: true })
    expect(failures).toMatchObject([expect.stringContaining('there is no loader')])
  })
})
