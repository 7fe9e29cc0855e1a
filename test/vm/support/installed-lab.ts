import { execFileSync } from 'node:child_process'
import { createPublicKey } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { testImageKey } from '../../support/image-key.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'

const top = fileURLToPath(new URL('../../..', import.meta.url))

/**
 * Installs the image beside this ISO on the disks of a lab, whose machines are off, with the configuration of their ISO.
 * The installer runs on this machine, since an emulated one needs minutes for it.
 */
export function installFromHere(lab: VmLab, iso: string): void {
  const { directory } = lab.state
  const key = writePublicKey(directory)
  const image = `dir:${join(dirname(iso), 'image')}`
  const words = ['--source', image, '--config', join(directory, 'config.yaml'), '--verify-key', key]
  for (const { name } of lab.machines) {
    const install = ['src/cli/main.ts', 'install', '--device', lab.paths(name).disk, ...words]
    execFileSync(process.execPath, install, { cwd: top, stdio: 'pipe' })
  }
}

/** Writes the public half of the key that signs the tests' images into a directory. Returns its path. */
export function writePublicKey(directory: string): string {
  const path = join(directory, 'image.pem')
  writeFileSync(path, createPublicKey(readFileSync(testImageKey())).export({ type: 'spki', format: 'pem' }))
  return path
}
