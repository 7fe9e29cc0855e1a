import { siteText } from '../../config/index.ts'
import { CodecError } from '../../core/model/codec.ts'
import type { Hash } from '../../core/model/ids.ts'
import type { Release } from '../../core/model/rollout.ts'
import type { PrepareWork } from '../../core/ports.ts'
import { sha256 } from '../../system/sha256.ts'
import { mediaConfigBytes } from '../model/layout.ts'
import { decodeChunkList, encodeChunkList } from '../releases/chunk-list.ts'
import { refused, type SiteConfig } from './site-config.ts'

// A configuration as it travels from machine to machine: one chunk, and the list that names it.

const fileName = 'site.yaml'

/** Largest configuration, in bytes. It must also fit on the install media, for machines that join later. */
export const configBytesMax: number = mediaConfigBytes

/** A configuration as a release, and all of its chunks. */
export interface ConfigRelease {
  readonly release: Release
  readonly chunks: ReadonlyMap<Hash, Uint8Array>
}

/** @param version for display: when its rollout began */
export function configRelease(text: string, version: string): ConfigRelease {
  const content = Buffer.from(siteText(text))
  const id = sha256(content)
  const list = encodeChunkList({
    files: [{ name: fileName, chunks: [{ id, bytes: content.length }] }],
  })
  const listId = sha256(list)
  return {
    release: { id, version, pieces: listId, bytes: content.length, k3sVersion: '' },
    chunks: new Map([
      [listId, list],
      [id, content],
    ]),
  }
}

/** Downloads a configuration from peers, and stages it for a later start. Throws ERR_CONFIG_RELEASE. */
export async function receiveConfig(
  site: Pick<SiteConfig, 'prepare'>,
  release: Release,
  { fetch, onProgress }: Pick<PrepareWork, 'fetch' | 'onProgress'>,
): Promise<void> {
  if (release.bytes > configBytesMax) throw refused(`it is larger than ${configBytesMax} bytes`)
  const { id } = onlyChunk(await fetch(release.pieces))
  await site.prepare(release, await fetch(id))
  onProgress(1)
}

/** A chunk of a configuration that this node can serve; undefined if it has no such chunk. */
export async function readConfigChunk(
  site: Pick<SiteConfig, 'texts'>,
  chunk: Hash,
): Promise<Uint8Array | undefined> {
  for (const text of await site.texts()) {
    const found = configRelease(text, '').chunks.get(chunk)
    if (found !== undefined) return found
  }
  return undefined
}

function onlyChunk(list: Uint8Array): { readonly id: Hash } {
  try {
    const [chunk, ...others] = decodeChunkList(list).files.flatMap(({ chunks }) => chunks)
    if (chunk !== undefined && others.length === 0) return chunk
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
  }
  throw refused('it is not a single file')
}
