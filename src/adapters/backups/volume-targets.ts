import { createReadStream } from 'node:fs'
import { copyFile, mkdir, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { OffsiteTarget } from '../../core/model/volumes.ts'
import type { S3Target } from '../../core/ports.ts'
import { exists, namesIn, replaceFile, syncPath } from '../../system/files.ts'
import type { Environment } from '../../system/proxy.ts'
import { requireRoom } from './offsite.ts'
import { getObject, listFolders, putObject } from './s3.ts'

export function directoryTarget(directory: string): OffsiteTarget {
  return {
    kind: 'directory',
    address: directory,
    async put(name, source) {
      const path = join(directory, name)
      await requireRoom(directory, dirname(source), (await stat(source)).size)
      await mkdir(dirname(path), { recursive: true, mode: 0o700 })
      await replaceFile(path, (temporary) => copyFile(source, temporary).then(() => syncPath(temporary)))
      await syncPath(dirname(path))
    },
    get: (name, signal) => createReadStream(join(directory, name), { signal }),
    folders: (name) => namesIn(join(directory, name)),
    has: (name) => exists(join(directory, name)),
    remove: (name) => rm(join(directory, name), { force: true }),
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
