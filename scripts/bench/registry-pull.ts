// Pulls and verifies an image as an upgrade does, but into a directory, as skopeo does. Prints its peak memory in MB.
//   node registry-pull.ts oci:… PUBLIC_KEY DIRECTORY
import { open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { keepHeapSmall } from '../../src/system/small-heap.ts'

// In the same order as the command.
keepHeapSmall()
const { readImageKeys } = await import('../../src/os/disk/image-keys.ts')
const { openImage } = await import('../../src/os/install/open-image.ts')
const { openInRegistry } = await import('../../src/os/install/registries.ts')
const { appendAll } = await import('../../src/os/install/verified-image.ts')
const { manifestFiles } = await import('../../src/os/model/manifest.ts')

const [reference = '', key = '', directory = ''] = process.argv.slice(2)
const source = await openInRegistry(reference, { root: '' })
const image = await openImage(source, await readImageKeys([key]))
for (const name of manifestFiles) {
  await using file = await open(join(directory, name), 'w')
  await appendAll(file, image.open(name))
  await file.sync()
}
await source.close()
// Unlike getrusage, this does not count the parent's memory.
const peakKiB = Number(/VmHWM:\s*(\d+)/.exec(await readFile('/proc/self/status', 'utf8'))?.[1])
process.stdout.write(`${(peakKiB * 1_024) / 1e6}\n`)
