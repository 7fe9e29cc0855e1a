import { chmod, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { S3Target } from '../../core/ports.ts'
import { readPart, unlessMissing } from '../../system/files.ts'
import { readBody } from '../../system/http.ts'
import type { Environment } from '../../system/proxy.ts'
import { Refusal } from '../../system/refusal.ts'
import { type OffsiteInit, requireRoom } from './offsite.ts'
import type { S3Pool } from './s3-client.ts'
import { onShare } from './share.ts'
import { writeAtomically } from './write-file.ts'

// The status of a site at its off-site target. It never passes through the node's own disk, which may be the problem.

export interface StatusFile {
  readonly name: string
  readonly content: Uint8Array
  /** Names the temporary file, so that interrupted writes do not pile up. */
  readonly writer: string
}

/** Writes to every target, even if one fails. Throws the first failure. @param own a path on the node's own disk */
export async function writeStatus(
  { name, content, writer }: StatusFile,
  { directory, s3, environment }: Omit<OffsiteInit, 'crypto'>,
  own: string,
  signal: AbortSignal,
): Promise<void> {
  const bytes = content.byteLength
  const writeTo = async (place: string): Promise<void> => {
    const temporary = join(place, `.muster-status-${writer}.part`)
    await requireRoom(place, own, bytes)
    // Its reader is not root. Some shares have no modes.
    const share = (): Promise<void> => chmod(temporary, 0o644).catch(() => undefined)
    await writeAtomically(join(place, name), (append) => append(content).then(share), temporary)
  }
  const results = await Promise.allSettled([
    directory === undefined ? undefined : onShare(directory, () => writeTo(directory)),
    s3 === undefined
      ? undefined
      : import('./s3.ts').then(({ putObject }) =>
          putObject(s3, { name, content, bytes, signal, environment }),
        ),
  ])
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

export type StoredStatus = Buffer | 'missing' | 'oversized'

const objectMsMax = 30_000
/** After so many failures in a row, an endpoint is not asked again: a thousand timeouts would take a quarter of an hour. */
const failuresMax = 32

/** Reads many statuses over few connections. */
export class StatusReader implements Disposable {
  #pool: S3Pool | undefined
  readonly #failures = new Map<string, readonly unknown[]>()
  readonly #bytesMax: number
  readonly #environment: Environment
  readonly #signal: AbortSignal

  constructor(bytesMax: number, environment: Environment, signal: AbortSignal) {
    this.#bytesMax = bytesMax
    this.#environment = environment
    this.#signal = signal
  }

  async fromDirectory(directory: string, name: string): Promise<StoredStatus> {
    const path = join(directory, name)
    await stat(directory)
    const found = await unlessMissing(stat(path))
    // Reading a named pipe would never end.
    if (found?.isFile() !== true) return 'missing'
    return found.size > this.#bytesMax ? 'oversized' : readPart(path, 0, this.#bytesMax)
  }

  async fromBucket(target: S3Target, name: string): Promise<StoredStatus> {
    const failures = (): readonly unknown[] => this.#failures.get(target.endpoint) ?? []
    if (failures().length >= failuresMax) throw failures()[0]
    const [s3, client] = await Promise.all([import('./s3.ts'), import('./s3-client.ts')])
    this.#pool ??= new client.S3Pool()
    const limit = AbortSignal.timeout(objectMsMax)
    const signal = AbortSignal.any([this.#signal, limit])
    try {
      const read = { name, signal, environment: this.#environment, sender: this.#pool }
      const stored = await readBody(s3.getObject(target, read), this.#bytesMax)
      this.#failures.delete(target.endpoint)
      return stored ?? 'oversized'
    } catch (cause) {
      const status = cause instanceof Refusal ? cause.status : undefined
      if (status === 404 && !String(cause).includes('NoSuchBucket')) return 'missing'
      const error = limit.aborted ? new Error(`${target.endpoint} is not responding`, { cause }) : cause
      if (status === undefined || status >= 429) this.#failures.set(target.endpoint, [...failures(), error])
      throw error
    }
  }

  [Symbol.dispose](): void {
    this.#pool?.[Symbol.dispose]()
  }
}
