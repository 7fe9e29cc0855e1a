import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { MusterClient } from '../../../src/client/client.ts'
import { address4Of } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { runInside } from '../../../src/lab/namespaces.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { imageFiles, netbootFile, systemPaths } from '../../../src/os/model/layout.ts'
import { order } from '../support/gater.ts'

/**
 * A node serves the image that it runs, and the site's configuration, inside a signed window. The lab's switch is the new
 * machine, with the clients of the initrd. test/vm/netboot.vm.ts has the firmware and the installation.
 */
export async function checkNetboot(lab: Lab, host: string, image: string): Promise<void> {
  const { root, index } = hostOf(lab.state, host)
  // A real root holds a copy of the boot loader.
  cpSync(join(image, imageFiles.loader), join(root, systemPaths.image, systemPaths.loader))
  const onLan = (...command: readonly string[]): Promise<string> =>
    runInside({ ...lab.state, groups: [] }, command)
  const mac = /link\/ether (\S+)/.exec(await onLan('ip', 'link', 'show', 'lab0'))![1]!
  const url = `http://${address4Of(index)}:4712`
  const received = join(lab.state.directory, 'received')
  const download = (name: string): Promise<string> =>
    onLan('busybox', 'wget', '-Y', 'off', '-qO', received, `${url}/${name}`)

  await expect(download(imageFiles.manifest)).rejects.toThrow('refused')
  await order(lab, host, ['netboot', 'open', '--mac', mac])
  await onLan('busybox', 'tftp', '-g', '-b', '1400', '-r', netbootFile, '-l', received, address4Of(index))
  await onLan('grep', '-q', 'mode=live', received)
  for (const name of readdirSync(image)) {
    await download(name)
    await onLan('cmp', received, join(image, name))
  }
  const config = await onLan(...lab.state.program, 'machine', 'fetch-config', url, mac)
  expect(config).toContain(await new MusterClient({ socket: lab.socket(host) }).token())
  expect(config).toContain('auto: true')
  expect(await lab.exec(host, ['muster', 'netboot', 'close'])).toMatchObject({ code: 0 })
  await expect(download(imageFiles.manifest)).rejects.toThrow('refused')
}
