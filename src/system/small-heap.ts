import { setFlagsFromString } from 'node:v8'

/**
 * For commands that stream an image. V8 frees buffers only when its young generation is full, and by default lets that grow
 * until about 100 MB of them wait.
 */
export function keepHeapSmall(): void {
  setFlagsFromString('--semi-space-growth-factor=1')
}
