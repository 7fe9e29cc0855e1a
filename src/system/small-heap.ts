import { flushCompileCache } from 'node:module'
import { setFlagsFromString } from 'node:v8'
import { limitHeap } from './bulk-heap.ts'

/**
 * For commands that stream an image. V8 frees buffers only when its young generation is full, and by default lets that grow
 * until about 100 MB of them wait. Reading a disk fills it too slowly: there, only the second flag limits them, to about 16 MB.
 */
export function keepHeapSmall(): void {
  setFlagsFromString('--semi-space-growth-factor=1')
  setFlagsFromString('--scavenger-max-new-space-capacity-mb=4')
}

/**
 * For a process that runs for months, once it has loaded its code: after any change of a flag, V8 rejects precompiled
 * code, Node's own included.
 */
export function settleHeap(): void {
  flushCompileCache()
  // V8 shrinks the young generation when the process is idle. From then on, it stays at 2 MB instead of growing to 48.
  keepHeapSmall()
  // With so small a space, waking other threads costs more than the collection.
  setFlagsFromString('--no-parallel-scavenge')
  limitHeap()
}
