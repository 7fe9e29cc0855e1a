import { crc32 } from 'node:zlib'

/** One response of a download. A server may send another range than the requested one, or all of the file. */
export interface Leg {
  /** The `Content-Range` header. It counts whatever the status is. */
  readonly range: string | undefined
  readonly body: AsyncIterable<Uint8Array>
}

/** The offset of the next byte, which the download advances, and that after the last one, or infinity. */
export interface Cursor {
  at: number
  readonly end: number
}

/** The offset of a response's first byte, and the size of the whole file if it is stated. */
export function parseContentRange(header = ''): {
  readonly start: number
  readonly total: number | undefined
} {
  const [, start = 0, total] = /(\d+)-\d*(?:\/(\d+))?/.exec(header) ?? []
  return { start: Number(start), total: total === undefined ? undefined : Number(total) }
}

/**
 * Streams a download over as many responses as it takes.
 * @param open requests the bytes from the cursor on
 * @param pauseAfter waits, or throws to give up. It gets the number of earlier failures since the last new byte
 */
export async function* resumed(
  cursor: Cursor,
  open: () => Promise<Leg>,
  pauseAfter: (error: unknown, failures: number) => Promise<void>,
): AsyncGenerator<Uint8Array> {
  const from = cursor.at
  let sum = 0
  for (let failures = 0; cursor.at < cursor.end; failures++) {
    try {
      const [before, { range, body }] = [cursor.at, await open()]
      const { start, total } = parseContentRange(range)
      let [position, repeatedSum] = [start, 0]
      for await (const part of body) {
        if (start > cursor.at) throw new Error('it sent another range than the requested one')
        const between = (first: number, end: number): Uint8Array =>
          part.subarray(Math.max(0, first - position), Math.max(0, end - position))
        const [repeated, wanted] = [between(from, cursor.at), between(cursor.at, cursor.end)]
        position += part.byteLength
        // What arrives again shows whether it is still the same file.
        if (repeated.byteLength > 0 && start <= from) {
          repeatedSum = crc32(repeated, repeatedSum)
          if (position >= cursor.at && repeatedSum !== sum) throw changed()
        }
        if (wanted.byteLength > 0) {
          sum = crc32(wanted, sum)
          cursor.at += wanted.byteLength
          failures = 0
          yield wanted
        }
        if (position > cursor.end) return
      }
      const end = Number.isFinite(cursor.end) ? cursor.end : (total ?? position)
      if (cursor.at > end) throw changed()
      if (cursor.at === end) return
      if (cursor.at === before) throw new Error('the connection was closed early')
    } catch (error) {
      if (cursor.at < cursor.end) await pauseAfter(error, failures)
    }
  }
}

export function changed(): Error {
  return new Error('the file has changed during its download')
}
