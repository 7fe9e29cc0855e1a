// The promise of a pipelined request is old by the time its chunk arrives, and V8 keeps whatever an old object refers to until
// it has marked the whole heap. That would be a third of a download's work, so a chunk's last reader frees it.

const inTransit = new WeakSet<Uint8Array>()

/** Joins parts into a buffer that `freeInTransit` may free. Code that keeps it and also passes it on needs a copy. */
export function joinInTransit(parts: readonly Uint8Array[]): Uint8Array {
  const whole = Buffer.allocUnsafeSlow(parts.reduce((sum, part) => sum + part.length, 0))
  let at = 0
  for (const part of parts) {
    whole.set(part, at)
    at += part.length
  }
  inTransit.add(whole)
  return whole
}

/** Leaves such a buffer empty, and any other as it is. */
export function freeInTransit(bytes: Uint8Array): void {
  if (inTransit.delete(bytes)) (bytes.buffer as ArrayBuffer).transfer(0)
}
