// Pulls and verifies an image as an upgrade does, but into a directory, as skopeo does. Prints its peak memory in MB.
//   node registry-pull.ts oci:… PUBLIC_KEY DIRECTORY
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { readImageKeys } from '../../src/os/disk/image-keys.ts'
import { openImage } from '../../src/os/install/open-image.ts'
import { openInRegistry } from '../../src/os/install/registries.ts'
import { chunkBytesDefault, inChunks } from '../../src/os/install/stages.ts'
import { manifestFiles } from '../../src/os/model/manifest.ts'

const [reference = '', key = '', directory = ''] = process.argv.slice(2)
const source = await openInRegistry(reference, { root: '' })
const image = await openImage(source, await readImageKeys([key]))
for (const name of manifestFiles) {
  await using file = await open(join(directory, name), 'w')
  for await (const bytes of inChunks(chunkBytesDefault)(image.open(name))) await file.write(bytes)
  await file.sync()
}
await source.close()
process.stdout.write(`${(process.resourceUsage().maxRSS * 1_024) / 1e6}\n`)
