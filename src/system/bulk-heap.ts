import { setFlagsFromString } from 'node:v8'

/** A transfer counts as large from this size on, and as over after this pause. */
const largeBytes = 8 * 1_024 * 1_024
const idleMs = 5_000

let movedBytes = 0
let idle: NodeJS.Timeout | undefined

/**
 * Loosens the agent's tight heap limits during a large transfer. Buffers count towards them, so V8 would mark the whole heap
 * every few megabytes, which takes as long as the transfer itself. With more room than this, dead buffers would fill it.
 */
export function noteBulkBytes(bytes: number): void {
  if (movedBytes < largeBytes && movedBytes + bytes >= largeBytes) {
    setFlagsFromString('--no-optimize-for-size')
    setFlagsFromString('--heap-growing-percent=50')
  }
  movedBytes += bytes
  idle = idle?.refresh() ?? setTimeout(restoreLimits, idleMs).unref()
}

function restoreLimits(): void {
  const wasLarge = movedBytes >= largeBytes
  movedBytes = 0
  if (wasLarge) limitHeap()
}

/** Lets the heap grow only in small steps: now, or when the current large transfer ends. */
export function limitHeap(): void {
  if (movedBytes >= largeBytes) return
  setFlagsFromString('--optimize-for-size')
  setFlagsFromString('--heap-growing-percent=15')
}
