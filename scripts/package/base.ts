import { execFileSync } from 'node:child_process'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { baseFile, headerBytes } from '../../src/os/image/base/header.ts'
import { headerOfFile } from '../../src/os/image/base/registry.ts'
import { sbomFile } from '../../src/os/image/sbom/spdx.ts'
import { readIsoFiles } from '../../src/os/model/iso9660.ts'
import { type Architecture, architectures } from '../../src/system/architectures.ts'
import { openFile } from '../../src/system/disposable.ts'
import { readAt } from '../../src/system/read-at.ts'
import { commandSource } from '../bundle-command.ts'
import { extensionsIn, fileOf, type Form, publicKeyFile } from './forms.ts'

/** Builds a base image, with its SBOM and its publisher's public key beside it. Returns its path. */
export function buildBase(
  form: Form,
  architecture: Architecture,
  output: string,
  flags: readonly string[],
): string {
  const words = [
    ...['image', 'build', '--as-base', '--arch', architectures[architecture].name, '--out', output],
    ...extensionsIn(form, architecture).flatMap((name) => ['--with', name]),
  ]
  execFileSync(process.execPath, [commandSource, ...words, ...flags], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const { version, publisher } = headerOfFile(join(output, baseFile))!
  const path = join(output, fileOf(form, architecture, version))
  renameSync(join(output, baseFile), path)
  writeFileSync(`${path}.spdx.json`, sbomOf(path))
  writeFileSync(
    join(output, publicKeyFile),
    `-----BEGIN PUBLIC KEY-----\n${publisher}\n-----END PUBLIC KEY-----\n`,
  )
  return path
}

function sbomOf(base: string): Buffer {
  using file = openFile(base, 'r')
  const read = (offset: number, bytes: number): Buffer | undefined =>
    readAt(file.fd, headerBytes + offset, bytes)
  const entry = readIsoFiles(read)?.find(({ path }) => path.endsWith(`/${sbomFile}`))
  const sbom = entry && read(entry.offset, entry.bytes)
  if (sbom === undefined) throw new Error(`${base} has no SBOM`)
  return sbom
}
