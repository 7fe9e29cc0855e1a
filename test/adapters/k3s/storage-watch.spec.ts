// Proves when a disk counts as full, and how long an alarm of etcd is reported.
import { expect, it } from 'vitest'
import { judgeDisk, StorageWatch } from '../../../src/adapters/k3s/storage-watch.ts'
import type { EtcdAlarm } from '../../../src/core/k3s/types.ts'

const roomy = { bsize: 4_096, blocks: 1_000_000, bavail: 50_000, files: 1_000, ffree: 50 }

it.each([
  ['5 % free', {}, undefined],
  ['less than 5 % free', { bavail: 49_999 }, { lacks: 'space', freePercent: 4 }],
  ['1 % of 4 TB free', { blocks: 1e9, bavail: 1e7 }, undefined],
  ['no inodes left', { ffree: 0 }, { lacks: 'inodes', freePercent: 0 }],
  ['no fixed number of inodes', { files: 0, ffree: 0 }, undefined],
])('a disk with %s', (_, usage, full) => {
  expect(judgeDisk('/data', { ...roomy, ...usage })).toEqual(full && { path: '/data', ...full })
})

it('an alarm is reported until etcd answers without it', async () => {
  const etcdAlarms: EtcdAlarm[] = [{ kind: 'NOSPACE', memberId: 'a1' }]
  const answers = [etcdAlarms, undefined, []]
  const watch = new StorageWatch('/nonexistent', () => Promise.resolve(answers.shift()))
  expect(await watch.observe(false, 0)).toEqual({})
  for (const nowMs of [0, 1_000, 60_000]) expect(await watch.observe(true, nowMs)).toEqual({ etcdAlarms })
  expect(await watch.observe(true, 120_000)).toEqual({})
})
