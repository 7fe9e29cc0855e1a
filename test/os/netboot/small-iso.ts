import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { smallImage } from '../../../src/lab/machine/small-image.ts'
import { encodeManifest } from '../../../src/os/model/manifest.ts'

/** An ISO that a boot server takes, but that boots nothing. Its files stay in `directory/muster`. */
export function smallIso(
  directory: string,
  config: string,
  rootBytes: number,
): { iso: string; imageId: string } {
  const part = randomBytes(4_096)
  const { manifest, files } = smallImage({
    version: '1.0.0',
    epoch: 0,
    architecture: 'x86_64',
    data: part,
    kernel: part,
    loader: part,
  })
  const all = {
    ...files,
    'root.img': randomBytes(rootBytes),
    'netboot.efi': randomBytes(300_000),
    'manifest.json': encodeManifest(manifest),
    'manifest.sig': randomBytes(64),
    'config.yaml': config,
  }
  mkdirSync(join(directory, 'muster'))
  for (const [name, bytes] of Object.entries(all)) writeFileSync(join(directory, 'muster', name), bytes)
  const words = ['-as', 'mkisofs', '-R', '-o', 'muster.iso', '-graft-points', 'muster=muster']
  execFileSync('xorriso', words, { cwd: directory, stdio: 'pipe' })
  return { iso: join(directory, 'muster.iso'), imageId: manifest.imageId }
}
