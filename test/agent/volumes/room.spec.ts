// Proves that unused images, which the kubelet leaves alone down to 15% of free space, do not stop the backups of volumes.
import { expect, it, vi } from 'vitest'
import { urgentFree } from '../../../src/agent/features/volumes/protection/store.ts'
import { spaceAt } from '../../../src/agent/features/volumes/work.ts'
import { volumeDefaults } from '../../../src/config/backup.ts'

vi.mock('node:fs/promises', async (original) => ({
  ...(await original<object>()),
  statfs: async () => ({ blocks: 100, bavail: 15, bsize: 1e9 }),
}))

it('has room for backups on a disk that old images have filled, and more for a restore', async () => {
  const { spare } = await spaceAt('/', volumeDefaults.keepFree)
  expect(spare).toBeGreaterThan(0)
  expect((await spaceAt('/', urgentFree(volumeDefaults.keepFree))).spare).toBeGreaterThan(spare)
})
