// Proves that k3s skips the import of its images only after an orderly reboot into the same OS image.
import { mkdtempDisposableSync, renameSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { prepareImportCache } from '../../../src/os/boot/airgap-links.ts'
import { readIfThere, writeWhole } from '../../../src/os/boot/rooted-files.ts'

const cache = '/var/lib/rancher/k3s/agent/images/.cache'
const usual = {
  imageId: 'a',
  isOrderly: true,
  hasContainerd: true,
  list: '{"k3s.tar":{"size":1,"images":["pause"]}}',
}

it.each([
  ['is kept after an orderly reboot', {}, usual.list],
  ['is emptied after a power cut', { isOrderly: false }, ''],
  ['is emptied for another image', { imageId: 'b' }, ''],
  ["is emptied without containerd's data", { hasContainerd: false }, ''],
  ['is emptied if k3s could not pin the images', { list: '{"k3s.tar":{"size":1}}' }, ''],
])('the list of imports %s', (_, change, expected) => {
  const { imageId, isOrderly, hasContainerd, list } = { ...usual, ...change }
  using root = mkdtempDisposableSync(join(tmpdir(), 'muster-imports-'))
  const write = (path: string, text = ''): unknown => writeWhole(root.path, path, text, { mode: 0o644 })
  const boot = (id: string): string | undefined => {
    prepareImportCache(root.path, id)
    return readIfThere(root.path, `${cache}.json`)
  }
  write('/usr/lib/muster/airgap/k3s.tar')
  expect(boot('a')).toBe('')
  write(`${cache}.json`, list)
  if (hasContainerd) write('/var/lib/rancher/k3s/agent/containerd/meta.db')
  if (isOrderly) renameSync(join(root.path, `${cache}.json`), join(root.path, `${cache}.kept`))
  expect(boot(imageId)).toBe(expected)
  expect(boot(imageId), 'after a later power cut').toBe('')
})
