import { createReadStream } from 'node:fs'
import { copyFile, mkdir, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { OffsiteTarget } from '../../core/model/volumes.ts'
import type { S3Target } from '../../core/ports.ts'
import { exists, namesIn, replaceFile, syncPath } from '../../system/files.ts'
import type { Environment } from '../../system/proxy.ts'
import { requireRoom } from './offsite.ts'
import { getObject, listFolders, putObject } from './s3.ts'
import { onShare } from './share.ts'

export function directoryTarget(directory: string): OffsiteTarget {
  const at = <T>(name: string, work: (path: string) => Promise<T>): Promise<T> =>
    onShare(directory, () => work(join(directory, name)))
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
      await at(name, stat)
      yield* createReadStream(join(directory, name), { signal })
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
    put: async (name, path, signal) =>
      putObject(target, { name, path, bytes: (await stat(path)).size, signal, environment }),
    get: (name, signal) => getObject(target, { name, signal, environment }),
    folders: (name, signal) => listFolders(target, { name, signal, environment }),
  }
}
