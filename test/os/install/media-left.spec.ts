// Proves what a medium does if it was left in an installed machine: it boots the disk without an endless loop, repairs
// a partition table that an interrupted installation left half written, and overwrites nothing that is not its own.
import { randomBytes } from 'node:crypto'
import { beforeAll, describe, expect, it } from 'vitest'
import { tableRegions } from '../../../src/os/model/gpt.ts'
import { MusterError } from '../../../src/errors/index.ts'
import { repairTable } from '../../../src/os/install/partition-table.ts'
import { fakeImage } from './support/fake-image.ts'
import type { FakeFirmware } from './support/media.ts'
import { insertMedia, obedientFirmware, pathOf, writeMagic } from './support/media.ts'
import type { MachineContent } from './support/world.ts'
import { blankMachine, installed, MemoryMachine } from './support/world.ts'

const image = fakeImage({ version: '1' })
const sectorBytes = 512
let whole: MachineContent

beforeAll(async () => {
  whole = await installed(image)
})

/** The disk after something was written to its first partition table. */
async function changed(write: (machine: MemoryMachine) => Promise<void>): Promise<MemoryMachine> {
  const machine = new MemoryMachine(whole)
  await write(machine)
  await machine.disk.flush()
  return new MemoryMachine(machine.content)
}

const withoutTable = (): Promise<MemoryMachine> =>
  changed(async ({ disk }) => {
    const { primary } = tableRegions(disk)
    await disk.write(primary.offset, new Uint8Array(primary.bytes))
  })

/** As another system's partitioner leaves it: its own table in the first sector, the old copy still at the end. */
const withForeignTable = (): Promise<MemoryMachine> =>
  changed(async ({ disk }) => {
    const { primary } = tableRegions(disk)
    await disk.write(primary.offset, new Uint8Array(primary.bytes))
    const mbr = new Uint8Array(sectorBytes)
    mbr.set([0x80, 0, 0, 0, 0x83], 446)
    mbr.set([0x55, 0xaa], 510)
    await disk.write(0, mbr)
  })

/** As `mkfs` on the whole device leaves it: a superblock where the entries were, the old copy still at the end. */
const withFileSystem = (): Promise<MemoryMachine> =>
  changed(async ({ disk }) => {
    await disk.write(0, new Uint8Array(sectorBytes))
    await writeMagic(disk, 'ext4')
  })

/** As the image of a disc leaves it: nothing where the table was, and a volume behind it. */
const withImageOfDisc = (): Promise<MemoryMachine> =>
  changed(async ({ disk }) => {
    const { primary } = tableRegions(disk)
    await disk.write(primary.offset, new Uint8Array(primary.bytes))
    await writeMagic(disk, 'iso9660')
  })

function firstTable({ disk }: MemoryMachine): Buffer {
  const { primary } = tableRegions(disk)
  return Buffer.from(disk.peek(primary.offset, primary.bytes))
}

describe('the first partition table', () => {
  it('is left as it is where it is whole', async () => {
    const machine = new MemoryMachine(whole)
    expect(await repairTable(machine.disk)).toBe(false)
  })

  it('is written anew where it is empty, byte for byte', async () => {
    const machine = await withoutTable()
    expect(await repairTable(machine.disk)).toBe(true)
    expect(firstTable(machine).equals(firstTable(new MemoryMachine(whole)))).toBe(true)
  })

  it.each([0, 1, 2])('is written anew where only sector %i is missing', async (sector) => {
    const machine = await changed(({ disk }) => disk.write(sector * sectorBytes, new Uint8Array(sectorBytes)))
    expect(await repairTable(machine.disk)).toBe(true)
    expect(firstTable(machine).equals(firstTable(new MemoryMachine(whole)))).toBe(true)
  })

  it.each([0, 1, 2, 33])('stays where sector %i holds what is not ours', async (sector) => {
    const machine = await changed(({ disk }) =>
      disk.write(sector * sectorBytes, new Uint8Array(sectorBytes).fill(1)),
    )
    const before = firstTable(machine)
    expect(await repairTable(machine.disk)).toBe(false)
    expect(firstTable(machine).equals(before)).toBe(true)
  })

  it('stays where another system has taken the disk', async () => {
    const machine = await withForeignTable()
    const before = firstTable(machine)
    expect(await repairTable(machine.disk)).toBe(false)
    expect(firstTable(machine).equals(before)).toBe(true)
  })
})

/** Three tries of a bad image, two starts of a good one that has rotted, one of the recovery: none may get as far as the count. */
const handoversInARow = [1, 2, 3, 4, 5, 6]

/** What a medium with the image that is installed does with this machine: its disk is started. */
async function insert(machine: MemoryMachine, firmware: FakeFirmware): Promise<string> {
  const { outcome, said } = await insertMedia([machine], { image, firmware })
  expect(outcome).toEqual({ kind: 'boot-installed', disk: pathOf(0) })
  return said
}

describe('a medium left in an installed machine', () => {
  it('gives the machine back until the recovery had its turn, and then asks for a person', async () => {
    const firmware: FakeFirmware = { counter: 0, startsNext: true, registered: 0 }
    for (const handovers of handoversInARow) {
      await insert(new MemoryMachine(whole), firmware)
      expect(firmware.counter).toBe(handovers)
    }
    await expect(insert(new MemoryMachine(whole), firmware)).rejects.toThrow(
      'handed over to the disk 6 times',
    )
  })

  it('stays where the firmware cannot be told to start the disk', async () => {
    const deaf: FakeFirmware = { counter: undefined, startsNext: false, registered: 0 }
    await expect(insert(new MemoryMachine(whole), deaf)).rejects.toThrow(
      'cannot be set to boot from the disk',
    )
    const forgetful: FakeFirmware = { counter: 0, startsNext: false, registered: 0 }
    await expect(insert(new MemoryMachine(whole), forgetful)).rejects.toThrow(
      'cannot be set to boot from the disk',
    )
    expect(forgetful).toEqual({ counter: 0, startsNext: false, registered: 1 })
  })

  it('stays where the firmware keeps no count: it would go on for ever', async () => {
    const worn: FakeFirmware = { counter: 0, startsNext: true, registered: 0, isWorn: true }
    await expect(insert(new MemoryMachine(whole), worn)).rejects.toThrow(
      'cannot store the count of handovers',
    )
  })

  it('mends the table and starts the disk, however often it was given back', async () => {
    for (const counter of [undefined, 0, 6]) {
      const machine = await withoutTable()
      const firmware: FakeFirmware = { counter, startsNext: false, registered: 0 }
      expect(await insert(machine, firmware)).toContain('has been restored from its backup')
      expect(firstTable(machine).equals(firstTable(new MemoryMachine(whole)))).toBe(true)
      expect(firmware.counter).toBe(counter)
    }
  })

  it('takes an installation for one though its own files cannot be read', async () => {
    const machine = new MemoryMachine(whole)
    machine.disk.readTextFile = () => Promise.reject(new MusterError('ERR_DISK', { disk: '', detail: 'EIO' }))
    const { outcome } = await insertMedia([machine], { image, block: { wipe: 'foreign' } })
    expect(outcome.kind).toBe('boot-installed')
  })

  it('erases no other disk of a machine whose own one has failed, unless a person says so', async () => {
    const firmware = obedientFirmware()
    const block = { wipe: 'foreign' }
    const [own, data] = [new MemoryMachine(blankMachine), await withFileSystem()]
    const before = data.content.pages
    expect((await insertMedia([own, data], { image, block, firmware })).outcome).toMatchObject({
      disk: pathOf(0),
    })
    await expect(insertMedia([data], { image, block, firmware })).rejects.toThrow('installed before')
    expect(data.content.pages).toEqual(before)
    const { outcome } = await insertMedia([data], { image, block, firmware, again: true })
    expect(outcome.kind).toBe('installed')
  })

  it('erases no other disk either after its own one could not be written any more', async () => {
    const firmware = { ...obedientFirmware(), remembers: true }
    const [own, data] = [new MemoryMachine(blankMachine), await withFileSystem()]
    own.disk.write = () => Promise.reject(new Error('EIO'))
    const block = { wipe: 'foreign' }
    await expect(insertMedia([own, data], { image, block, firmware })).rejects.toThrow('EIO')
    await expect(insertMedia([data], { image, block, firmware })).rejects.toThrow('installed before')
  })

  it('overwrites nothing of another system that left the old copy behind', async () => {
    for (const taken of [withForeignTable, withFileSystem, withImageOfDisc]) {
      for (const block of [{}, { reinstall: 'wipe' }, { force: true }]) {
        const machine = await taken()
        const before = machine.content.pages
        await expect(insertMedia([machine], { image, block })).rejects.toMatchObject({
          code: 'ERR_DISK_NONE',
        })
        expect(machine.content.pages).toEqual(before)
      }
    }
  })

  it.each([{}, { reinstall: 'wipe' }])(
    'installs on the empty disk beside one that another system took, with %j',
    async (block) => {
      for (const taken of [withForeignTable, withFileSystem, withImageOfDisc]) {
        const old = await taken()
        const before = old.content.pages
        const { outcome } = await insertMedia([old, new MemoryMachine(blankMachine)], { image, block })
        expect(outcome).toMatchObject({ kind: 'installed', disk: pathOf(1) })
        expect(old.content.pages).toEqual(before)
      }
    },
  )
})

describe('a disk that holds data without a signature', () => {
  const { sizeBytes } = new MemoryMachine(blankMachine).disk
  it.each([
    ['text at its start', 0, Buffer.from('orders')],
    ['a superblock behind a blank block', 4_120, Buffer.from('c68573f666ce90a9', 'hex')],
    ['a partition whose table is gone', 2 ** 20, randomBytes(512)],
    ['data in the middle', sizeBytes / 2, Buffer.alloc(sizeBytes / 32, 1)],
    ['data at its end', sizeBytes - 65_536, randomBytes(512)],
  ])('is not taken for an empty one: %s', async (_, offset, data) => {
    const machine = new MemoryMachine(blankMachine)
    await machine.disk.write(offset, data)
    await machine.disk.flush()
    const before = machine.content.pages
    await expect(insertMedia([machine], { image })).rejects.toMatchObject({ code: 'ERR_DISK_NONE' })
    const named = insertMedia([machine], { image, block: { device: pathOf(0) } })
    await expect(named).rejects.toThrow('contains data of an unknown kind')
    expect(machine.content.pages).toEqual(before)
    const { outcome } = await insertMedia([machine], { image, block: { wipe: 'foreign' } })
    expect(outcome.kind).toBe('installed')
  })
})

describe('a medium that is to replace an installation', () => {
  const other = fakeImage({ version: '2' })
  const cloudConfig = [{ name: '20_medium.yaml', text: '#cloud-config\nhostname: here\n' }]

  it.each([{ reinstall: 'wipe' }, { force: true }])(
    'does so once, and not at each start: %j',
    async (block) => {
      const machine = new MemoryMachine({ ...whole, entries: undefined })
      const firmware = obedientFirmware()
      const start = (): ReturnType<typeof insertMedia> =>
        insertMedia([machine], { image: other, block, cloudConfig, firmware })
      expect((await start()).outcome).toMatchObject({ kind: 'installed' })
      const after = new Map(machine.content.pages)
      for (const handovers of handoversInARow) {
        const { outcome, said } = await start()
        expect(outcome).toEqual({ kind: 'boot-installed', disk: pathOf(0) })
        expect(said).toContain('was already installed from this install media')
        expect(firmware.counter).toBe(handovers)
      }
      await expect(start()).rejects.toThrow('handed over to the disk 6 times')
      expect(machine.content.pages).toEqual(after)
    },
  )

  it('does so again with another image or configuration, and where a person asks for it', async () => {
    const machine = new MemoryMachine({ ...whole, entries: undefined })
    const block = { reinstall: 'wipe' }
    const changedConfig = [{ ...cloudConfig[0]!, text: '#cloud-config\nhostname: there\n' }]
    for (const insertion of [
      { image: other, cloudConfig },
      { image, cloudConfig },
      { image, cloudConfig: changedConfig },
      { image, cloudConfig: changedConfig, again: true },
    ]) {
      const { outcome } = await insertMedia([machine], { block, ...insertion })
      expect(outcome).toMatchObject({
        kind: 'installed',
        receipt: { imageId: insertion.image.manifest.imageId },
      })
    }
  })

  it('does not guess between two installations', async () => {
    const machines = [new MemoryMachine(whole), new MemoryMachine(whole)]
    const start = (device: string): ReturnType<typeof insertMedia> =>
      insertMedia(machines, { image: other, block: { reinstall: 'wipe', device } })
    await expect(start('auto')).rejects.toMatchObject({ code: 'ERR_DISK_NONE' })
    expect(machines.map(({ content }) => content.pages)).toEqual([whole.pages, whole.pages])
    expect((await start(pathOf(1))).outcome).toMatchObject({ kind: 'installed', disk: pathOf(1) })
    expect(machines[0]!.content.pages).toEqual(whole.pages)
  })
})

it('a medium with a refused configuration boots an installed disk, and writes to none', async () => {
  const refusal = new MusterError('ERR_CONFIG_INVALID', { count: 1 })
  const insertion = { image, refusal, block: { wipe: 'foreign', reinstall: 'wipe' } }
  expect((await insertMedia([new MemoryMachine(whole)], insertion)).outcome.kind).toBe('boot-installed')
  await expect(insertMedia([await withFileSystem()], insertion)).rejects.toBe(refusal)
})
