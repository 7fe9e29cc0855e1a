import { generateKeyPairSync, type KeyObject, randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { smallImage, smallUki } from '../../src/lab/machine/small-image.ts'
import { type BaseFacts, blankArguments, blankKey } from '../../src/os/image/base/header.ts'
import { writeBase } from '../../src/os/image/base/write-base.ts'
import { paddedConfig } from '../../src/os/image/media.ts'
import { mediaConfigBytes } from '../../src/os/model/layout.ts'
import { encodeManifest } from '../../src/os/model/manifest.ts'
import { sectionContent } from '../../src/os/model/pe.ts'
import { encodeEditableRecipes, recipeOf, recipesSection } from '../../src/os/netboot/entry-recipes.ts'
import { sha256 } from '../../src/system/sha256.ts'
import type { SmallImage } from '../../src/lab/machine/small-image.ts'

export const publisherKey: KeyObject = generateKeyPairSync('ed25519').privateKey

interface Options extends Partial<
  Pick<BaseFacts, 'version' | 'architecture' | 'k3s' | 'extensions' | 'argumentBytes'>
> {
  readonly key?: KeyObject
  /** Such as one that lab hosts boot. */
  readonly image?: SmallImage
}

/** Writes a base image without any tool, and returns its path. No firmware would boot its ISO. */
export async function smallBase(directory: string, options: Options = {}): Promise<string> {
  const { version = '1.0.0', architecture = 'x86_64', k3s = 'v1.36.3+k3s1', key = publisherKey } = options
  const { extensions, argumentBytes } = options
  const part = randomBytes(100_000)
  const { manifest, files } =
    options.image ?? smallImage({ version, epoch: 0, architecture, data: part, kernel: part, loader: part })
  const section = (file: Uint8Array, name: string): Buffer => Buffer.from(sectionContent(file, name)!)
  const kernel = section(files['installed.efi'], '.linux')
  const withBlank = (file: Uint8Array, more: Parameters<typeof smallUki>[3] = []): Buffer =>
    smallUki(
      String(section(file, '.osrel')).replace(
        /IMAGE_VERSION=(.*)\n/,
        '$&VERSION_ID=$1\nPRETTY_NAME="Muster $1"\n',
      ),
      `${String(section(file, '.cmdline'))} ${blankArguments(argumentBytes ?? 0)}${blankKey}`,
      kernel,
      more,
    )
  const [recovery, live] = [withBlank(files['recovery.efi']), withBlank(files['installed.efi'])]
  const shared = [[{ section: '.linux' }, kernel]] as const
  const recipes = { 'recovery.efi': recipeOf(recovery, shared), 'netboot.efi': recipeOf(live, shared) }
  const installed = withBlank(files['installed.efi'], [
    { name: recipesSection, bytes: encodeEditableRecipes(recipes) },
  ])
  const entries = { 'installed.efi': installed, 'recovery.efi': recovery }
  const digests = Object.entries(entries).map(
    ([name, file]) => [name, { bytes: file.length, sha256: sha256(file) }] as const,
  )
  const iso = plainIso({
    ...files,
    ...entries,
    'netboot.efi': live,
    'image-id': Buffer.from(`${manifest.imageId}\n`),
    'manifest.json': encodeManifest({
      ...manifest,
      files: { ...manifest.files, ...Object.fromEntries(digests) },
    }),
    'manifest.sig': Buffer.alloc(64),
    'config.yaml': paddedConfig('', mediaConfigBytes),
  })
  const path = join(directory, `${manifest.version}.base`)
  writeFileSync(`${path}.iso`, Buffer.concat([iso, live]))
  await writeBase(
    `${path}.iso`,
    path,
    {
      version: manifest.version,
      architecture: manifest.architecture,
      k3s,
      wifi: false,
      ...(extensions && { extensions }),
      ...(argumentBytes && { argumentBytes }),
    },
    key,
  )
  rmSync(`${path}.iso`)
  return path
}

const sectorBytes = 2_048

/** ISO 9660 with the volume descriptor in sector 16, the top directory in 17, and `muster` in 18. */
function plainIso(files: Readonly<Record<string, Uint8Array>>): Buffer {
  const head = Buffer.alloc(19 * sectorBytes)
  const record = (at: number, name: string, sector: number, bytes?: number): void => {
    head[at] = 64
    head.writeUInt32LE(sector, at + 2)
    head.writeUInt32LE(bytes ?? sectorBytes, at + 10)
    head.writeUInt32BE(bytes ?? sectorBytes, at + 14)
    head[at + 25] = bytes === undefined ? 2 : 0
    head[at + 32] = head.write(name, at + 33)
  }
  head.write('\u0001CD001', 16 * sectorBytes)
  record(16 * sectorBytes + 156, '\0', 17)
  record(17 * sectorBytes, 'muster', 18)
  let next = 19
  const contents = Object.entries(files).map(([name, content], index) => {
    const sectors = Math.ceil(content.length / sectorBytes)
    record(18 * sectorBytes + 64 * index, name, next, content.length)
    next += sectors
    return Buffer.concat([content], sectors * sectorBytes)
  })
  return Buffer.concat([head, ...contents])
}
