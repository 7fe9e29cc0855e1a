// Proves that an image and a configuration that cannot work together are reported before they are shipped.
import { expect, it } from 'vitest'
import { requireFit } from '../../../src/os/install/config-fit.ts'
import { unusableContent } from '../../../src/os/image/unusable-content.ts'
import { imageFiles } from '../../../src/os/model/layout.ts'
import { file, rootOf, tinyRoot } from '../../support/tiny-root.ts'

it('refuses slots that are too small, and encryption with an unsigned image', () => {
  const files = new Map([
    [imageFiles.root, { bytes: 400e6, offset: 0 }],
    [imageFiles.installed, { bytes: 30e6, offset: 0 }],
  ])
  const fit = (install: string) => () =>
    requireFit({ files, read: () => Buffer.alloc(4_096) }, `install: ${install}`)
  expect(fit('{system: {size: 500}}')).not.toThrow()
  expect(fit('{system: {size: 300}}')).toThrow('a slot is smaller than the image')
  expect(fit('{encrypt: tpm}')).toThrow('without --secure-boot')
})

it("names files that a mount hides, and errors in the image's own configuration", () => {
  expect(unusableContent(rootOf(tinyRoot), [])).toEqual([])
  const root = rootOf([
    ...tinyRoot,
    file('var/lib/rancher/k3s/server/manifests/a.yaml', 'a'),
    file('usr/lib/muster/config.d/a.yaml', 'install: {device: }'),
  ])
  expect(unusableContent(root, [`muster.config=${btoa('hostnaem: a')}`])).toEqual([
    expect.stringContaining('manifests/a.yaml is hidden'),
    expect.stringContaining('install.device has no value'),
    expect.stringContaining('muster.config:1: hostnaem'),
  ])
})
