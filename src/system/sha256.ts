import { hash } from 'node:crypto'

/** In hex. */
export function sha256(data: string | Uint8Array): string {
  return hash('sha256', data)
}

/** Below this size, the copy and the change of threads cost as much as the hash. */
const pooledBytesMin = 128 * 1_024

/** The same on a thread of Node's pool, for bulk data. */
export async function sha256InPool(data: Uint8Array): Promise<string> {
  if (data.byteLength < pooledBytesMin) return sha256(data)
  return Buffer.from(await crypto.subtle.digest('SHA-256', data as Uint8Array<ArrayBuffer>)).toString('hex')
}
