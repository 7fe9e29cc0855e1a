// Proves that a disk counts as empty after `muster machine erase-disk`, and that one in use is not touched.
import { expect, it } from 'vitest'
import { eraseDisk } from '../../../src/os/install/erase-disk.ts'
import { surveyDisks } from '../../../src/os/install/survey-disks.ts'
import { contentOf } from '../../../src/os/model/data-disks.ts'
import { probedFacts } from './support/media.ts'
import { blankMachine, MemoryMachine } from './support/world.ts'

it.each([
  [[], ''],
  [['/mnt'], 'data of an unknown kind'],
])('with the mounts %j, it holds "%s" afterwards', async (mounts, left) => {
  const { disk } = new MemoryMachine(blankMachine)
  await disk.write(disk.sizeBytes / 2, Buffer.alloc(65_536, 1))
  const installer = {
    readDisks: async () => [{ ...probedFacts(disk, '/dev/vdb'), mounts }],
    openDisk: async () => disk,
  } as never
  const told: string[] = []
  const erased = eraseDisk('/nonexistent', '/dev/vdb', async (loss) => void told.push(loss), installer)
  await erased.catch((error: Error) => told.push(error.message))
  expect(told).toEqual([expect.stringMatching(left ? /in use by .mnt/ : /contains data of an unknown kind/)])
  expect(contentOf((await surveyDisks(installer))[0]!)).toBe(left)
})
