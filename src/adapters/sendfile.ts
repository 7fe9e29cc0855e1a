import type { Socket } from 'node:net'
import koffi from 'koffi'

const sendfile = koffi
  .load('libc.so.6')
  .func('long sendfile(int out, int in, _Inout_ int64_t *offset, size_t count)') as (
  socket: number,
  file: number,
  offset: [number],
  bytes: number,
) => number

/**
 * Linux only: passes as much of a file to a socket as fits now, without copying it, and returns how many bytes that was. Node
 * must have nothing queued for the socket. A failure counts as 0 bytes, and shows in the caller's next read or write.
 */
export function sendWithoutCopy(socket: Socket, file: number, offset: number, bytes: number): number {
  const descriptor = (Reflect.get(socket, '_handle') as { readonly fd?: number } | null)?.fd
  return descriptor === undefined ? 0 : Math.max(0, sendfile(descriptor, file, [offset], bytes))
}
