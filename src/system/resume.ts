import { crc32 } from 'node:zlib'

/** One response of a download. A server may ignore the range that was asked for, and begin earlier. */
export interface Leg {
  readonly start: number
  readonly body: AsyncIterable<Uint8Array>
}

/** The offset of the next byte, which the download advances, and that after the last one, or infinity. */
export interface Cursor {
  at: number
  readonly end: number
}

export function startOf(status: number | undefined, contentRange = ''): number {
  return status === 206 ? Number(/\d+/.exec(contentRange)?.[0]) : 0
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
      const { start, body } = await open()
      let [position, repeatedSum] = [start, 0]
      for await (const part of body) {
        if (!(start <= cursor.at)) throw new Error('it sent another range than the requested one')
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
      if (Number.isFinite(cursor.end) && cursor.at < cursor.end)
        throw new Error('the connection was closed early')
      if (position < cursor.at) throw changed()
      return
    } catch (error) {
      if (cursor.at < cursor.end) await pauseAfter(error, failures)
    }
  }
}

export function changed(): Error {
  return new Error('the file has changed during its download')
}
