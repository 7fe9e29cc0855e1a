import { MusterError } from '../errors/index.ts'
import { type DownloadOptions, openUrl, shownUrl } from '../system/download.ts'
import { readBody, readDataUrl } from '../system/http.ts'
import { connectionFault } from '../system/tunnel.ts'

/** Largest answer that is read. */
const bytesMax = 1_024 * 1_024 * 1_024

/** Fetches a whole URL. Throws ERR_FETCH if it fails, takes too long or returns more than `bytesMax`. */
export async function fetchBytes(
  url: string,
  timeoutMs: number,
  options: Partial<Omit<DownloadOptions, 'signal'>> = {},
): Promise<Uint8Array> {
  const signal = AbortSignal.timeout(timeoutMs)
  try {
    if (url.startsWith('data:')) return await readDataUrl(url)
    const response = await openUrl(url, { environment: process.env, ...options, signal })
    const body = await readBody(response.body, bytesMax)
    if (body === undefined) throw new Error(`the response is larger than ${bytesMax} bytes`)
    return body
  } catch (error) {
    const isCutOff = signal.aborted && (error as NodeJS.ErrnoException).code === 'ECONNRESET'
    const detail = isCutOff ? 'timed out' : connectionFault(error)
    throw new MusterError('ERR_FETCH', { url: shownUrl(url), detail }, { cause: error })
  }
}
