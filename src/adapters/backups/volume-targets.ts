import { copyFile, mkdir, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { OffsiteTarget } from '../../core/model/volumes.ts'
import type { S3Target } from '../../core/ports.ts'
import { exists, namesIn, readPart, replaceFile, syncPath } from '../../system/files.ts'
import type { Environment } from '../../system/proxy.ts'
import { requireRoom } from './offsite.ts'
import { onShare } from './share.ts'

/** Each costs several round trips to a share. */
const partBytes = 2 ** 20

export function directoryTarget(directory: string): OffsiteTarget {
  const at = <T>(name: string, work: (path: string) => Promise<T>): Promise<T> =>
    onShare(directory, () => work(join(directory, name)))
  const read = (name: string, offset: number): Promise<Buffer> =>
    at(name, (path) => readPart(path, offset, partBytes))
  return {
    kind: 'directory',
    address: directory,
    put: (name, source) =>
      at(name, async (path) => {
        await requireRoom(directory, dirname(source), (await stat(source)).size)
        await mkdir(dirname(path), { recursive: true, mode: 0o700 })
        await replaceFile(path, (temporary) => copyFile(source, temporary).then(() => syncPath(temporary)))
        await syncPath(dirname(path))
      }),
    async *get(name, signal) {
      for (let offset = 0; ;) {
        signal.throwIfAborted()
        const part = await read(name, offset)
        if (part.length === 0) return
        offset += part.length
        yield part
      }
    },
    folders: (name) => at(name, namesIn),
    has: (name) => at(name, exists),
    remove: (name) => at(name, (path) => rm(path, { force: true })),
  }
}

export function bucketTarget(target: S3Target, environment: Environment | undefined): OffsiteTarget {
  return {
    kind: 's3',
    address: [target.endpoint, target.bucket, target.prefix].join('/'),
    async put(name, path, signal) {
      const { putObject } = await import('./s3.ts')
      await putObject(target, { name, path, bytes: (await stat(path)).size, signal, environment })
    },
    async *get(name, signal) {
      const { getObject } = await import('./s3.ts')
      yield* getObject(target, { name, signal, environment })
    },
    async folders(name, signal) {
      const { listFolders } = await import('./s3.ts')
      return listFolders(target, { name, signal, environment })
    },
  }
}
