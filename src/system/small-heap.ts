import { setFlagsFromString } from 'node:v8'

/**
 * For commands that stream an image. V8 frees buffers only when its young generation is full, and by default lets that grow
 * until about 100 MB of them wait. Reading a disk fills it too slowly: there, only the second flag limits them, to about 16 MB.
 */
export function keepHeapSmall(): void {
  setFlagsFromString('--semi-space-growth-factor=1')
  setFlagsFromString('--scavenger-max-new-space-capacity-mb=4')
}
