import { createHash } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AbsentPacks, OffsiteTarget, S3Credentials } from '../../../../core/model/volumes.ts'
import { readBody } from '../../../../system/http.ts'
import { JsonCache } from '../../../../system/json-cache.ts'
import { monthOf } from '../../../../system/time.ts'
import { faultOf } from '../work.ts'
import { type Catalog, catalogBytesMax, readCatalog } from './catalog.ts'
import type { Parts } from './parts.ts'
import { type FileSource, hashOf, isPack, lostFile, type Repository } from './repository.ts'
import type { Copy } from './survey.ts'

// Off-site, a repository is at volumes/NAMESPACE_CLAIM/ID. A bucket gets a complete copy each month, at MONTH-ID, so that
// its lifecycle rule never deletes an old file that a new backup needs.

function folderOf(claim: string): string {
  return `volumes/${claim.replace('/', '_')}`
}

function memoryOf(
  { path }: Repository,
  { kind }: OffsiteTarget,
): JsonCache<{ place: string; names: readonly string[]; serial?: number | undefined }> {
  return new JsonCache(join(path, `sent-${kind}.json`))
}

function isAbsent(error: unknown): boolean {
  return /ENOENT|ENOTDIR|NoSuchKey/.test(faultOf(error).detail)
}

/**
 * Reads back what was uploaded, so that the next upload replaces what is missing or damaged. Throws if the target cannot be
 * read, which says nothing about the copy.
 */
export async function readBack(
  repository: Repository,
  target: OffsiteTarget,
  { crypto, signal }: Pick<Parts, 'crypto' | 'signal'>,
): Promise<{ readonly files: number; readonly damaged: number }> {
  const [memory, catalog] = [memoryOf(repository, target), repository.catalog!]
  const { place = '', names = [], serial } = (await memory.load()) ?? {}
  if (!place.startsWith(`${target.address}/`)) return { files: 0, damaged: 1 }
  const isIntact = async (name: string): Promise<boolean> => {
    const hash = createHash('sha256')
    let start = Buffer.alloc(0)
    for await (const part of target.get(`${place.slice(target.address.length + 1)}/${name}`, signal)) {
      hash.update(part)
      if (start.length <= catalogBytesMax) start = Buffer.concat([start, part])
    }
    if (name === 'catalog.json') {
      // A share that was rolled back has a genuine catalog, which lacks the last backups.
      const found = readCatalog(start.toString(), crypto)
      return found?.id === catalog.id && found.serial >= (serial ?? 0)
    }
    return name === 'password.age'
      ? start.toString('hex') === catalog.sealed
      : hash.digest('hex') === hashOf(name, catalog)
  }
  const damaged = new Set<string>()
  for (const name of ['catalog.json', ...names])
    if (!(await isIntact(name).catch((error: unknown) => (isAbsent(error) ? false : Promise.reject(error)))))
      damaged.add(name)
  await memory.save({ place, serial, names: names.filter((name) => !damaged.has(name)) })
  return { files: names.length + 1, damaged: damaged.size }
}

/** Uploads what a target lacks of a catalog, and then the catalog. It resumes after a failure. */
export async function upload(
  repository: Repository,
  catalog: Catalog,
  target: OffsiteTarget,
  { time, signal }: Parts,
  bring?: AbsentPacks['bring'],
): Promise<void> {
  const month = target.remove ? '' : `${monthOf(time)}-`
  const folder = `${folderOf(catalog.claim)}/${month}${catalog.id}`
  const place = `${target.address}/${folder}`
  const memory = memoryOf(repository, target)
  const before = await memory.load()
  const sent = new Set(before?.place === place ? before.names : [])
  let serial = before?.place === place ? before.serial : undefined
  const wanted = new Set(['password.age', ...(await repository.listed(catalog)).map(([name]) => name)])
  // The next backup may replace catalog.json meanwhile.
  const outgoing = join(repository.path, 'outgoing.json')
  try {
    for (const name of wanted) {
      if (sent.has(name) && (await target.has?.(`${folder}/${name}`)) !== false) continue
      if (repository.notes.isSlim && isPack(name)) await bring?.(name)
      if (name !== 'password.age' && !(await repository.isIntact(name, catalog)))
        throw lostFile(name, catalog, 'its checksum is wrong')
      await target.put(`${folder}/${name}`, join(repository.path, name), signal)
      sent.add(name)
    }
    await writeFile(outgoing, catalog.signed)
    await target.put(`${folder}/catalog.json`, outgoing, signal)
    serial = catalog.serial
    for (const name of [...sent.difference(wanted)].toReversed()) {
      await target.remove?.(`${folder}/${name}`)
      sent.delete(name)
    }
  } finally {
    await rm(outgoing, { force: true })
    await memory.save({ place, serial, names: [...sent] })
  }
}

/** The off-site repositories of these claims, and why a target cannot be read. */
export async function findOffsite(
  { targets, crypto }: Parts,
  claims: readonly string[],
  credentials: S3Credentials | undefined,
  signal: AbortSignal,
): Promise<{ readonly copies: readonly (Copy & { readonly source: FileSource })[]; readonly fault: string }> {
  const copies = []
  let fault = ''
  const note = (error: unknown): undefined => {
    // A copy has no catalog until it is complete.
    if (!isAbsent(error)) fault = faultOf(error).detail
  }
  for (const target of targets(credentials))
    for (const claim of new Set(claims))
      for (const folder of (await target.folders(folderOf(claim), signal).catch(note)) ?? []) {
        const source: FileSource = (name) => target.get(`${folderOf(claim)}/${folder}/${name}`, signal)
        const text = await Promise.try(() => readBody(source('catalog.json'), catalogBytesMax)).catch(note)
        const catalog = text && readCatalog(text.toString(), crypto)
        if (catalog?.claim === claim) copies.push({ catalog, place: target.kind, source })
      }
  return { copies, fault }
}
