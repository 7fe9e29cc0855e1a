import { execFileSync } from 'node:child_process'
import { createPublicKey } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { testImageKey } from '../../support/image-key.ts'
import type { VmOptions } from '../../../src/lab/vm/up.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { withVms } from './machines.ts'

const top = fileURLToPath(new URL('../../..', import.meta.url))

/**
 * Runs a test on emulated machines that are installed already, with the configuration of their ISO: the installer runs on
 * this machine, since an emulated one needs minutes for it. three-machines.vm.ts shows how they install themselves.
 * @param source checkout of the muster that installs them
 */
export async function withInstalledVms(
  options: Omit<VmOptions, 'inject'>,
  test: (lab: VmLab) => Promise<void>,
  source: string = top,
): Promise<void> {
  await withVms({ ...options, start: false }, async (lab) => {
    installFromHere(lab, options.iso, source)
    if (options.start !== false) await Promise.all(lab.machines.map(({ name }) => lab.start(name)))
    await test(lab)
  })
}

/** Installs the image beside this ISO on the disks of a lab, whose machines are off. */
export function installFromHere(lab: VmLab, iso: string, source: string = top): void {
  const { directory } = lab.state
  const key = join(directory, 'image.pem')
  const signingKey = readFileSync(testImageKey())
  writeFileSync(key, createPublicKey(signingKey).export({ type: 'spki', format: 'pem' }))
  const image = `dir:${join(dirname(iso), 'image')}`
  const words = ['--source', image, '--config', join(directory, 'config.yaml'), '--key', key]
  for (const { name } of lab.machines) {
    const install = ['src/cli/main.ts', 'install', '--device', lab.paths(name).disk, ...words]
    execFileSync(process.execPath, install, { cwd: source, stdio: 'pipe' })
  }
}
