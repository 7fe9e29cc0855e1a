import { existsSync, statSync } from 'node:fs'
import { MusterError, usage } from '../../../errors/index.ts'
import { openContainerImage } from '../../registry/container-image.ts'
import { fieldsOf, itemsOf, textOf } from '../../../core/model/json.ts'
import { wholeFile } from './content.ts'
import { architectureOfRoot } from './contract.ts'
import { DamagedInput } from '../../../system/damaged.ts'
import { closing } from '../../../system/disposable.ts'
import type { FileRange } from '../../../system/tar-index.ts'
import { readDirectory } from './directory.ts'
import { applyLayer, entriesMax } from './layer.ts'
import { undoPacking } from './packing.ts'
import { Root } from './root.ts'
import { isSavedImage, otherPlatform, platformOf, readSavedImage } from './saved-image.ts'
import { checkDigest, Spool } from './spool.ts'
import type { OciArchitecture } from '../../registry/manifest.ts'

type Say = (line: string) => void

/** What every step of reading a container image needs. */
interface Reading {
  readonly architecture: OciArchitecture
  readonly say: Say
  readonly signal: AbortSignal | undefined
}

/** A layer of a container image. `fetch` returns it uncompressed. */
interface Layer {
  readonly bytes: number
  readonly fetch: () => Promise<FileRange>
}

/** The parts of a value of `--from`. Throws ERR_USAGE. */
export function parseFrom(from: string): { readonly kind: string; readonly place: string } {
  const [, kind, place] = /^(oci|oci-archive|docker-archive|dir|tar):(.+)$/s.exec(from) ?? []
  if (kind !== undefined && place !== undefined) return { kind, place }
  const forms = 'oci:REGISTRY/REPO:TAG, oci:DIR, oci-archive:FILE, docker-archive:FILE, dir:DIR or tar:FILE'
  throw usage(`a root is given as ${forms}, not as '${from}'`)
}

/**
 * Reads the root that `--from` names. Compressed layers are stored in the directory `work`, which must exist as long as
 * the root is used. Throws ERR_USAGE, ERR_IMAGE_ROOT and ERR_REGISTRY_*.
 * @param signal ends a pull
 */
export async function openRoot(
  from: string,
  work: string,
  say: Say,
  signal?: AbortSignal,
  architecture: OciArchitecture = 'amd64',
): Promise<Root> {
  const { kind, place } = parseFrom(from)
  const spool = new Spool(work)
  try {
    const root = await (kind === 'dir' || kind === 'tar'
      ? openPlain(kind, place, spool, say)
      : openImage(kind, place, spool, { architecture, say, signal }))
    const found = architectureOfRoot(root) ?? architecture
    if (found !== architecture) throw otherPlatform(`linux/${found}`, `linux/${architecture}`)
    return root
  } catch (error) {
    const isKnown = error instanceof DamagedInput || (error instanceof Error && 'syscall' in error)
    throw isKnown ? new MusterError('ERR_IMAGE_ROOT', { source: from, detail: error.message }) : error
  }
}

async function openPlain(kind: 'dir' | 'tar', path: string, spool: Spool, say: Say): Promise<Root> {
  const root = await filesAt(path, kind === 'dir', spool)
  undoPacking(root, say)
  if (!isSavedImage(root) || root.find('usr') !== undefined) return root
  throw new DamagedInput(
    `it is a container image, not a root file system: use ${kind === 'dir' ? 'oci' : 'docker-archive'}:${path}`,
  )
}

/** The files of a directory or an archive. Throws DamagedInput. */
export async function filesAt(path: string, isDirectory: boolean, spool: Spool): Promise<Root> {
  const stat = statSync(path, { throwIfNoEntry: false })
  if (stat === undefined) throw new DamagedInput(`${path} does not exist`)
  if (!(isDirectory ? stat.isDirectory() : stat.isFile()))
    throw new DamagedInput(`${path} is not a ${isDirectory ? 'directory' : 'regular file'}`)
  if (isDirectory) return readDirectory(path)
  const files = new Root()
  applyLayer(files, await spool.plain(wholeFile(path)))
  return files
}

async function openImage(kind: string, place: string, spool: Spool, reading: Reading): Promise<Root> {
  // As in buildah and skopeo, a name follows the first colon. A path that exists may have colons itself.
  const [, path = place, name] = existsSync(place) ? [] : (/^([^:]+):(.+)$/s.exec(place) ?? [])
  if (kind === 'oci' && !/^[./]/.test(path) && !existsSync(`${path}/oci-layout`))
    return pull(`oci:${place}`, spool, reading)
  const { config, layers } = await readSavedImage(
    await filesAt(path, kind === 'oci', spool),
    name,
    `linux/${reading.architecture}`,
  )
  const stored = layers.map(({ content, digest }): Layer => ({
    bytes: content.size,
    fetch: async () => {
      if (digest !== undefined) await checkDigest(content, digest)
      return spool.plain(content)
    },
  }))
  return flatten(config, stored, reading)
}

async function pull(reference: string, spool: Spool, reading: Reading): Promise<Root> {
  await using image = closing(await openContainerImage(reference, reading))
  reading.say(`  pulling ${image.digest}`)
  const layers = image.layers.map((layer): Layer => ({
    bytes: layer.bytes,
    fetch: () => spool.take(layer.open(), layer.bytes),
  }))
  return await flatten(image.config, layers, reading)
}

async function flatten(
  config: unknown,
  layers: readonly Layer[],
  { architecture, say }: Reading,
): Promise<Root> {
  const digests = itemsOf(fieldsOf(fieldsOf(config)['rootfs'])['diff_ids'])
  if (layers.length === 0 || digests.length !== layers.length)
    throw new DamagedInput('its configuration does not list its layers')
  const wanted = `linux/${architecture}`
  if (platformOf(config) !== wanted) throw otherPlatform(platformOf(config), wanted)
  const root = new Root()
  let room = entriesMax
  for (const [index, { bytes, fetch }] of layers.entries()) {
    const title = `layer ${index + 1} of ${layers.length}`
    say(`  ${title}, ${(bytes / 1e6).toFixed(1)} MB`)
    try {
      const layer = await fetch()
      await checkDigest(layer, textOf(digests[index]) ?? '')
      room -= applyLayer(root, layer, { isVerified: true, room })
    } catch (error) {
      throw error instanceof DamagedInput ? new DamagedInput(`${title}: ${error.message}`) : error
    }
  }
  return root
}
