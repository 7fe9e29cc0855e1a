import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { namesIn, syncPath } from '../system/files.ts'
import { openPackFiles, type Pack, type PackContent, streamPack, writeStream } from './pack.ts'
import { unusable } from './release.ts'

/** FAT holds no file of 4 GiB. */
const fileBytes = 2 ** 31

async function filesIn(directory: string): Promise<readonly string[]> {
  return (await namesIn(directory))
    .filter((name) => /^muster\.\d{3}$/i.test(name))
    .map((name) => join(directory, name))
}

/** Replaces the pack in a stick's top directory. */
export async function writeStick(
  directory: string,
  content: PackContent,
  signal?: AbortSignal,
  splitAt: number = fileBytes,
): Promise<void> {
  const source = streamPack(content, signal)
  let next = await source.next()
  async function* oneFile(): AsyncGenerator<Uint8Array> {
    for (let bytes = 0; next.done !== true && bytes < splitAt; next = await source.next()) {
      bytes += next.value.length
      yield next.value
    }
  }
  for (const path of await filesIn(directory)) await rm(path)
  for (let number = 0; next.done !== true; number++)
    await writeStream(join(directory, `muster.${String(number).padStart(3, '0')}`), oneFile())
  await syncPath(directory)
}

export async function readStick(directory: string): Promise<Pack> {
  const paths = await filesIn(directory)
  if (paths.length === 0) throw unusable('the stick', 'its top directory has no files of `muster stick`')
  return openPackFiles('the stick', paths)
}
