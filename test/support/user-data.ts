import { unwrapVolume } from '../../src/config/index.ts'
import type { SavedText } from '../../src/system/saved-text.ts'

/** What muster makes of a NoCloud volume's user-data. */
export async function unwrapped(userData: string | Uint8Array, metaData = ''): Promise<SavedText> {
  const files: Record<string, string | Uint8Array> = { 'user-data': userData, 'meta-data': metaData }
  return (await unwrapVolume('cidata', (path) => Buffer.from(files[path] ?? '')))('user-data')!
}

/** A MIME message of these parts, each with its header lines. */
export function mimeOf(...parts: readonly (readonly [headers: string, body: string])[]): string {
  const bodies = parts.map(([headers, body]) => `--PART\n${headers}\n\n${body}\n`)
  return `Content-Type: multipart/mixed; boundary="PART"\nMIME-Version: 1.0\n\n${bodies.join('')}--PART--\n`
}
