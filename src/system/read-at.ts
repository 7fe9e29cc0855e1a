import { readSync } from 'node:fs'

/** Reads exactly this many bytes of an open file or device; undefined if it is shorter. Throws the system's errors. */
export function readAt(descriptor: number, offset: number, bytes: number): Buffer | undefined {
  const buffer = Buffer.alloc(bytes)
  let done = 0
  while (done < bytes) {
    const count = readSync(descriptor, buffer, done, bytes - done, offset + done)
    if (count === 0) return undefined
    done += count
  }
  return buffer
}
