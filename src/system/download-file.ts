import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, open, rename, rm, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type Download, type DownloadOptions, openUrl } from './download.ts'
import { isCode, namesIn, unlessMissing } from './files.ts'
import { Refusal } from './refusal.ts'
import { mayPass } from './retry.ts'

/** How often the progress of a download is reported. */
const reportIntervalMs = 5_000

/**
 * Downloads a file, which gets its name only if `verify` does not throw. What has arrived stays beside it, so that a later
 * call continues from there, also after a power cut. Only `verify` notices if that was a part of another file.
 */
export async function downloadFile(
  url: string,
  path: string,
  verify: (part: string) => Promise<void>,
  options: DownloadOptions,
): Promise<void> {
  const part = await claimPart(path)
  for (let offset = (await unlessMissing(stat(part)))?.size ?? 0; ; offset = 0) {
    let download: Download | undefined
    try {
      if (offset > 0) options.say?.(`${basename(path)}: resuming at ${megabytes(offset)} MB`)
      download = await openUrl(url, options, offset)
      await append(download, part, offset, (line) => options.say?.(`${basename(path)}: ${line}`))
      await verify(part)
      return await rename(part, path)
    } catch (error) {
      const isSpoilt =
        error instanceof Refusal ? error.status === 416 : download !== undefined && !mayPass(error)
      if (!isSpoilt || options.signal.aborted) throw error
      await rm(part, { force: true })
      if (offset === 0) throw error
    }
  }
}

/** A `verify` for a file with a published SHA-256. */
export async function requireChecksum(part: string, sum: string, name: string): Promise<void> {
  const hash = createHash('sha256')
  for await (const bytes of createReadStream(part, { highWaterMark: 2 ** 20 })) hash.update(bytes as Buffer)
  const found = hash.digest('hex')
  if (found !== sum) throw new Error(`the checksum of ${name} is ${found}, not ${sum}`)
}

/** Each process has its own part, and takes over that of one that has ended. */
async function claimPart(path: string): Promise<string> {
  const [directory, prefix] = [dirname(path), `.${basename(path)}.part-`]
  const own = join(directory, `${prefix}${process.pid}`)
  await mkdir(directory, { recursive: true })
  for (const name of await namesIn(directory))
    if (name.startsWith(prefix) && hasEnded(Number(name.slice(prefix.length))))
      await unlessMissing(rename(join(directory, name), own))
  return own
}

function hasEnded(pid: number): boolean {
  try {
    return !process.kill(pid, 0)
  } catch (error) {
    return isCode(error, 'ESRCH')
  }
}

async function append(
  { body, bytes: total }: Download,
  part: string,
  offset: number,
  report: (line: string) => void,
): Promise<void> {
  await using file = await open(part, 'a', 0o600)
  let [bytes, reportedAt] = [offset, performance.now()]
  for await (const chunk of body) {
    await file.appendFile(chunk)
    bytes += chunk.byteLength
    if (performance.now() - reportedAt < reportIntervalMs) continue
    reportedAt = performance.now()
    report(`${megabytes(bytes)}${total > 0 ? ` of ${megabytes(total)}` : ''} MB`)
  }
  await file.sync()
}

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(0)
}
