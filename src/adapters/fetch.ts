import { MusterError } from '../errors/index.ts'
import { downloadFault, openUrl, readBody } from '../system/http.ts'

/** Largest answer that is read. */
const bytesMax = 1_024 * 1_024 * 1_024

/** Fetches a whole URL. Throws ERR_FETCH if it fails, takes too long or returns more than `bytesMax`. */
export async function fetchBytes(url: string, timeoutMs: number): Promise<Uint8Array> {
  try {
    const response = await openUrl(url, AbortSignal.timeout(timeoutMs))
    if (!response.ok) throw new Error(`the server responded with ${response.status} ${response.statusText}`)
    const body = await readBody(response.body, bytesMax)
    if (body === undefined) throw new Error(`the response is larger than ${bytesMax} bytes`)
    return body
  } catch (error) {
    // Many people read errors, so passwords and signatures in the URL are left out.
    const shown = url.replace(/\/\/[^/@]*@/, '//').replace(/\?.*/, '')
    const detail = downloadFault(error).replaceAll(url, shown)
    throw new MusterError('ERR_FETCH', { url: shown, detail }, { cause: error })
  }
}
