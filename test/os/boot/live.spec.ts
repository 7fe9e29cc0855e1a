// Proves that a live system touches no disk by mistake: it installs nothing with half a configuration, and mounts none.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { InstallRequest } from '../../../src/os/install/commands.ts'
import { runInstall } from '../../../src/os/install/commands.ts'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { DirectoryMachine } from './directory-machine.ts'

/** The configuration on the medium. */
const medium = '/run/muster/medium/muster/config.yaml'

let machine: DirectoryMachine
beforeEach(() => {
  machine = new DirectoryMachine('live')
})
afterEach(() => machine.remove())

it('a live system installs nothing by itself where a source has errors', async () => {
  machine.file(medium, 'install: {auto: true}\nhostname: from-medium\n')
  machine.file('/proc/cmdline', `muster.config=${Buffer.from('hostnaem: from-line\n').toString('base64')}\n`)
  await applyEarly(machine)
  expect(machine.read('/etc/hostname')).toBe('from-medium\n')
  const install = (unattended: boolean): Promise<unknown> =>
    runInstall({ root: machine.root, unattended, configFiles: [], keys: [] } as unknown as InstallRequest)
  await expect(install(true)).rejects.toMatchObject({
    code: 'ERR_INSTALL_INCOMPLETE',
    message: expect.stringContaining('/proc/cmdline (muster.config) has errors and was skipped'),
  })
  await expect(install(false)).rejects.not.toMatchObject({ code: 'ERR_INSTALL_INCOMPLETE' })
})

it('a live system mounts no disk by the configuration, or the installer would take it for one in use', async () => {
  machine.file(
    medium,
    'write_files:\n  - {path: /etc/fstab, content: "LABEL=data /data ext4 defaults 0 2\\n"}\n',
  )
  await applyEarly(machine)
  expect(existsSync(join(machine.root, 'etc/fstab'))).toBe(false)
  expect(machine.ran.filter(([program]) => program !== 'udevadm')).toEqual([])
  expect(machine.said).toContain('write_files.0: /etc/fstab is not written in a live system')
})
