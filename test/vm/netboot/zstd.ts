// Proves that a root whose network drivers are compressed with zstd, which busybox cannot load, boots by PXE.
import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'vitest'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { testImageKey } from '../../support/image-key.ts'
import { createNetLab } from '../../support/netns.ts'
import { watchConsole } from '../support/console.ts'
import { plugIn } from '../support/lan-laptop.ts'
import { patienceMs, withVms } from '../support/machines.ts'
import { alteredRoot } from '../support/roots.ts'

const main = resolve('src/cli/main.ts')

export async function checkRootWithZstd(): Promise<void> {
  using out = scratchDirectory(join(tmpdir(), 'muster-zstd-'))
  const flags = ['--from', `tar:${await alteredRoot()}`, '--signing-key', testImageKey(), '--out', out.path]
  execFileSync(process.execPath, [main, 'image', 'build', '--k3s', 'none', ...flags])
  const files = execFileSync('unsquashfs', ['-l', join(out.path, 'image/root.img'), 'usr/lib/modules'])
  expect(files.includes('/virtio_net.ko.zst')).toBe(true)

  await using network = await createNetLab('zstd', [{}])
  const options = { name: 'zstd', nodes: 1, iso: join(out.path, 'muster.iso'), k3s: false, start: false }
  await withVms({ ...options, memoryMiB: 2_048 }, async (lab) => {
    await plugIn(network.host(0), lab)
    const { child } = network
      .host(0)
      .spawn(process.execPath, [main, 'netboot', lab.state.settings.iso, '--machines', '1'])
    let said = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (said += String(text)))
    await expect.poll(() => said, { timeout: patienceMs(lab, 30) }).toContain('Waiting for')
    const shows = watchConsole(lab, 'm1')
    await lab.start('m1', { netboot: 'PXE' })
    const log = await shows(/handing over to the image|this boot has failed|PXE-E/, 400)
    expect(log).toMatch(/downloading the image[^]*handing over to the image/)
  })
}
