import { open } from 'node:fs/promises'
import type { ServerResponse } from 'node:http'
import type { BootFile } from './boot-image.ts'

/** Node writes a small part, which waits until the socket has room. The kernel then sends a large one directly. */
const partBytes = { copied: 64 * 1_024, direct: 8 * 1_024 * 1_024 }

/** Responds with a file. Rejects if it cannot be read, or if the client hangs up. */
export async function respondWith(response: ServerResponse, file: BootFile, type: string): Promise<void> {
  const bytes = Buffer.isBuffer(file) ? file.length : file.bytes
  response.writeHead(200, { 'content-type': type, 'content-length': bytes })
  if (response.req.method === 'HEAD') return void response.end()
  if (Buffer.isBuffer(file)) await write(response, file)
  else {
    await using source = await open(file.path)
    const buffer = Buffer.allocUnsafe(partBytes.copied)
    // Other systems copy everything.
    const linux = await import('../wiring/sendfile.ts').catch(() => undefined)
    for (let at = 0; at < bytes;) {
      const { bytesRead } = await source.read(
        buffer,
        0,
        Math.min(buffer.length, bytes - at),
        file.offset + at,
      )
      if (bytesRead === 0) throw new Error(`${file.path} is truncated`)
      await write(response, buffer.subarray(0, bytesRead))
      at += bytesRead
      if (linux && response.socket)
        at += linux.sendWithoutCopy(
          response.socket,
          source.fd,
          file.offset + at,
          Math.min(partBytes.direct, bytes - at),
        )
    }
  }
  response.end()
}

/** Resolves when the kernel has the bytes, so that their buffer can be used again. */
function write(response: ServerResponse, bytes: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    const onClose = (): void => reject(new Error('the client hung up'))
    response.once('close', onClose).write(bytes, (error) => {
      response.off('close', onClose)
      return error ? reject(error) : resolve()
    })
  })
}
