/** Cuts a stream into parts of one size, of which only the last may be shorter. A part is valid until the next one is requested. */
export async function* inParts(
  source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  partBytes: number,
): AsyncGenerator<Buffer> {
  const part = Buffer.allocUnsafeSlow(partBytes)
  let filled = 0
  for await (const bytes of source)
    for (let taken = 0; taken < bytes.byteLength;) {
      const more = bytes.subarray(taken, taken + partBytes - filled)
      part.set(more, filled)
      taken += more.byteLength
      filled = (filled + more.byteLength) % partBytes
      if (filled === 0) yield part
    }
  if (filled > 0) yield part.subarray(0, filled)
}
