// Proves which content at the beginning of a disk counts as data although it has no known signature.
import { randomBytes } from 'node:crypto'
import { closeSync, openSync, readSync } from 'node:fs'
import { expect, it } from 'vitest'
import { headBytes, unmarkedData } from '../../../src/os/model/unmarked-data.ts'

/** Machine code, as the loader of another system is that `wipefs -a` leaves behind. */
function program(): Buffer {
  const bytes = Buffer.alloc(headBytes)
  const file = openSync(process.execPath, 'r')
  readSync(file, bytes, 0, headBytes, 32 * 2 ** 20)
  closeSync(file)
  return bytes
}

function bcachefs(id: string): Buffer {
  return Buffer.concat([Buffer.alloc(4_096), randomBytes(24), Buffer.from(id, 'hex')])
}

it.each([
  ['nothing', Buffer.alloc(headBytes), undefined],
  ['the rest of a loader', program(), undefined],
  ['text', Buffer.from('{"keyslots":{"0":{"type":"luks2"}}}'.repeat(40)).subarray(0, headBytes), undefined],
  // As the header of LUKS: a salt among zeroes.
  ['a salt', Buffer.concat([Buffer.alloc(448), randomBytes(64), Buffer.alloc(512)]), undefined],
  ['a blobstore', Buffer.from('SPDKBLOB'.padEnd(headBytes, '\0')), 'an SPDK blobstore'],
  ['a tar archive', Buffer.from('ustar'.padStart(262, '\0').padEnd(headBytes, '\0')), 'a tar archive'],
  ['an encrypted disk', randomBytes(headBytes), 'data that looks encrypted'],
  // Its first 4096 bytes are zeroes; the second id is that of the first versions.
  ['a bcachefs', bcachefs('c68573f666ce90a9d96a60cf803df7ef'), 'a bcachefs file system'],
  ['an old bcachefs', bcachefs('c68573f64e1a45ca8265f57f48ba6d81'), 'a bcachefs file system'],
])('sees in %s what it is', (_, head, expected) => {
  expect(unmarkedData(head)).toBe(expected)
})
