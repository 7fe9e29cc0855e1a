// Proves that a disk which may hold volumes, but has no readable table, is erased only if its owner accepts the loss. Blank
// disks, foreign data and what was erased on purpose still install unattended.
import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { eraseTables } from '../../../src/os/install/partition-table.ts'
import { readTable } from '../../../src/os/install/read-table.ts'
import { volumesOnDisk } from '../../../src/os/install/volumes-on-disk.ts'
import type { DiskTarget, InstallerComponents } from '../../../src/os/ports.ts'
import { fakeImage } from './support/fake-image.ts'
import { insertMedia, pathOf } from './support/media.ts'
import {
  blankMachine,
  cutEverywhere,
  diskBytes,
  install,
  installed,
  type MachineContent,
  MemoryMachine,
} from './support/world.ts'

const image = fakeImage({ version: '1' })
const used = await installed(image)
const tableBytes = 34 * 512
const zeroes = (bytes: number): Uint8Array => new Uint8Array(bytes)

async function lossOn(disk: DiskTarget): Promise<string> {
  const installer = { openDisk: async () => disk } as unknown as InstallerComponents
  return (await volumesOnDisk(pathOf(0), installer)).map(({ claim }) => claim).join()
}

async function changed(
  content: MachineContent,
  ...writes: readonly (readonly [number, Uint8Array])[]
): Promise<MemoryMachine> {
  const machine = new MemoryMachine(content)
  for (const [offset, bytes] of writes)
    await machine.disk.write(offset < 0 ? diskBytes + offset : offset, bytes)
  await machine.disk.flush()
  return machine
}

/** Rejects with `asked` if the installer waits for the owner. */
function installUnattended(machine: MemoryMachine, wipe: string): Promise<unknown> {
  return insertMedia([machine], {
    image,
    block: { wipe },
    unsavedOn: () => lossOn(machine.disk),
    askToErase: () => Promise.reject(new Error('asked')),
  })
}

it.each([
  ['both headers are damaged', () => changed(used, [530, randomBytes(8)], [-490, randomBytes(8)])],
  [
    'its start is zeroed and its copy damaged',
    () => changed(used, [0, zeroes(tableBytes)], [-490, randomBytes(8)]),
  ],
  [
    'both ends are overwritten',
    () =>
      changed(
        used,
        [0, Buffer.alloc(tableBytes, 'x')],
        [-tableBytes, Buffer.alloc(tableBytes, 'x')],
        [2 ** 20 + 71, Buffer.from('MUSTER-ESP')],
      ),
  ],
  ['an enclosure shows larger sectors', () => changed({ ...used, sectorBytes: 4_096 })],
  [
    'its end cannot be read',
    async () => {
      const machine = await changed(used, [0, zeroes(tableBytes)])
      const read = machine.disk.read.bind(machine.disk)
      machine.disk.read = (offset, bytes) =>
        offset > diskBytes / 2 ? Promise.reject(new Error('EIO')) : read(offset, bytes)
      return machine
    },
  ],
])('asks before it erases an installation if %s', async (_, damage) => {
  const machine = await damage()
  expect(await lossOn(machine.disk)).toBe(pathOf(0))
  for (const wipe of ['none', 'foreign'])
    await expect(installUnattended(machine, wipe)).rejects.toThrow('asked')
})

it.each([
  ['a blank disk', 'none', () => changed(blankMachine)],
  [
    'foreign garbage',
    'foreign',
    () => changed(blankMachine, [0, randomBytes(2 ** 21)], [-tableBytes, randomBytes(tableBytes)]),
  ],
  ['an installation after wipefs', 'foreign', () => changed(used, [510, zeroes(10)], [-512, zeroes(8)])],
])('installs unattended on %s', async (_, wipe, prepare) => {
  await expect(installUnattended(await prepare(), wipe)).resolves.toMatchObject({
    outcome: { kind: 'installed' },
  })
})

it.each([
  ['a reset', used, (machine: MemoryMachine) => eraseTables(machine.disk)],
  ['an installation', blankMachine, (machine: MemoryMachine) => install(machine, image)],
])('sees no loss in a disk that a power cut in %s has left without a table', async (_, content, run) => {
  const judge = async (left: MachineContent): Promise<string | undefined> => {
    const { disk } = new MemoryMachine(left)
    return (await readTable(disk)) ? undefined : (await lossOn(disk)) || undefined
  }
  expect((await cutEverywhere({ content, run, judge, stopAtFirst: true })).failures).toEqual([])
})
