import { createHash } from 'node:crypto'
import { createWriteStream } from 'node:fs'
import { Transform } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { Download } from '../system/download.ts'

/** How often the progress of a download is reported. */
const reportIntervalMs = 5_000

/** Writes a response to a file, and returns its SHA-256. */
export async function saveDownload(
  { body, bytes: total }: Download,
  path: string,
  signal: AbortSignal,
  report: (line: string) => void,
): Promise<string> {
  const hash = createHash('sha256')
  let [bytes, reportedAt] = [0, performance.now()]
  const count = new Transform({
    transform(chunk: Buffer, _, done): void {
      hash.update(chunk)
      bytes += chunk.length
      if (performance.now() - reportedAt > reportIntervalMs) {
        reportedAt = performance.now()
        const share = total > 0 ? ` of ${(total / 1e6).toFixed(0)}` : ''
        report(`${(bytes / 1e6).toFixed(0)}${share} MB`)
      }
      done(null, chunk)
    },
  })
  await pipeline(body, count, createWriteStream(path, { mode: 0o600, flush: true }), { signal })
  return hash.digest('hex')
}
