import { open } from 'node:fs/promises'
import { describeErrno } from '../../../errors/errno.ts'
import { MusterError } from '../../../errors/index.ts'
import type { Architecture } from '../../../system/architectures.ts'
import { type DownloadOptions, openUrl, shownUrl } from '../../../system/download.ts'
import { isInRegistry } from '../../model/source-name.ts'
import { type BaseHeader, headerBytes, parseHeader, unusable } from './header.ts'

export interface ReadOptions extends DownloadOptions {
  /** Selects an image in a registry. */
  readonly architecture: Architecture
}

/** A base image of which only the header has been read. */
export interface OpenBase extends AsyncDisposable {
  /** For messages: without a URL's password and query. */
  readonly name: string
  readonly header: BaseHeader
  /** Not verified. A chunk is valid until the next one is requested. */
  iso(): AsyncIterable<Uint8Array>
}

const isUrl = (source: string): boolean => /^https?:\/\//i.test(source)

/** Opens a file, a URL or `oci:…`. Throws ERR_BASE_IMAGE, ERR_REGISTRY_*. */
export async function openBase(source: string, options: ReadOptions): Promise<OpenBase> {
  const name = isUrl(source) ? shownUrl(source) : source
  const chunks = chunksOf(source, name, options)
  const close = async (): Promise<void> => void (await chunks.return(undefined))
  try {
    let start = Buffer.alloc(0)
    while (start.length < headerBytes) {
      const next = await chunks.next()
      if (next.done) break
      start = Buffer.concat([start, next.value])
    }
    return {
      name,
      header: parseHeader(name, start.subarray(0, headerBytes)),
      async *iso() {
        yield start.subarray(headerBytes)
        yield* chunks
      },
      [Symbol.asyncDispose]: close,
    }
  } catch (error) {
    await close()
    throw error
  }
}

async function* chunksOf(source: string, name: string, options: ReadOptions): AsyncGenerator<Uint8Array> {
  try {
    if (isUrl(source)) yield* (await openUrl(source, options)).body
    else if (isInRegistry(source)) yield* (await import('./registry.ts')).pullBase(source, options)
    else yield* readAhead(source)
  } catch (error) {
    options.signal.throwIfAborted()
    throw error instanceof MusterError ? error : unusable(name, describeErrno(error))
  }
}

/** Fills one buffer while the caller uses the other. A stream would allocate every chunk. */
async function* readAhead(path: string): AsyncGenerator<Uint8Array> {
  await using file = await open(path)
  let spare = Buffer.alloc(2 ** 21)
  let reading = file.read(Buffer.alloc(spare.length))
  for (;;) {
    const { buffer, bytesRead } = await reading
    if (bytesRead === 0) return
    reading = file.read(spare)
    // The next round reports a failure.
    reading.catch(() => undefined)
    spare = buffer
    yield buffer.subarray(0, bytesRead)
  }
}
