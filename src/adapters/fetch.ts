import { MusterError } from '../errors/index.ts'

/** Largest answer that is read. */
const bytesMax = 1_024 * 1_024 * 1_024

/** Fetches a whole URL. Throws ERR_FETCH if it fails, takes too long or returns more than `bytesMax`. */
export async function fetchBytes(url: string, timeoutMs: number): Promise<Uint8Array> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(timeoutMs) })
    if (!response.ok) throw new Error(`the server responded with ${response.status} ${response.statusText}`)
    const parts: Uint8Array[] = []
    let length = 0
    for await (const part of response.body ?? []) {
      length += part.length
      if (length > bytesMax) throw new Error(`the response is larger than ${bytesMax} bytes`)
      parts.push(part)
    }
    return Buffer.concat(parts)
  } catch (error) {
    // Many people read errors, so passwords and signatures in the URL are left out.
    const shown = url.replace(/\/\/[^/@]*@/, '//').replace(/\?.*/, '')
    const detail = reasonOf(error).replaceAll(url, shown)
    throw new MusterError('ERR_FETCH', { url: shown, detail }, { cause: error })
  }
}

/** `fetch` says why a connection failed only in the error's cause. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  return error.cause instanceof Error ? error.cause.message : error.message
}
