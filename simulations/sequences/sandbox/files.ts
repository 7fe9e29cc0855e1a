import fs from 'node:fs'
import { Readable, Transform } from 'node:stream'
import { callbackify } from 'node:util'
import zlib from 'node:zlib'
import { replace } from './replace.ts'
import { Process } from './time.ts'

/** Nothing can be written below these paths. */
export const fullPaths = new Set<string>()
export const readOnlyPaths = new Set<string>()

function isFull(path: string): boolean {
  return fullPaths.values().some((full) => path.startsWith(full))
}

export function requireSpace(path: string): void {
  if (readOnlyPaths.values().some((each) => path.startsWith(each)))
    throw Object.assign(new Error('read-only file system'), { code: 'EROFS' })
  if (isFull(path)) throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
}

/** Agents poll many files that do not exist, and a new error with its stack costs more than the system call. */
const missing = Object.assign(new Error('no such file or directory'), { code: 'ENOENT' })

function existing(path: string): string {
  if (!fs.existsSync(path)) throw missing
  return path
}

async function readFile(path: string, encoding: BufferEncoding): Promise<string> {
  return fs.readFileSync(existing(path), encoding)
}

async function open(path: string, flags = 'r', mode?: number): Promise<object> {
  const fd = fs.openSync(path, flags, mode)
  const { onKill } = Process.current
  const close = (): void => void (onKill.delete(close) && fs.closeSync(fd))
  onKill.add(close)
  const append = async (data: Uint8Array): Promise<void> => {
    requireSpace(path)
    fs.writeFileSync(fd, data)
  }
  return {
    read: async (buffer: Buffer, offset = 0, length = buffer.length, position = null) => ({
      buffer,
      bytesRead: fs.readSync(fd, buffer, offset, length, position),
    }),
    write: async (data: Uint8Array, ...range: [number, number, number]) => {
      requireSpace(path)
      return { bytesWritten: fs.writeSync(fd, data, ...range) }
    },
    readFile: async (encoding: BufferEncoding) => fs.readFileSync(fd, encoding),
    writeFile: append,
    appendFile: append,
    stat: async () => fs.fstatSync(fd),
    truncate: async (length: number) => fs.ftruncateSync(fd, length),
    chmod: async (bits: number) => fs.fchmodSync(fd, bits),
    sync: async () => undefined,
    datasync: async () => undefined,
    close: async () => close(),
    [Symbol.asyncDispose]: async () => close(),
  }
}

function atOnce(convert: (bytes: Buffer) => Buffer): Transform {
  const parts: Buffer[] = []
  return new Transform({
    transform: (part: Buffer, _, done) => {
      parts.push(part)
      done()
    },
    flush: (done) => done(null, convert(Buffer.concat(parts))),
  })
}

/** Files stay real, but nothing goes through Node's thread pool, whose timing would differ between runs. */
export function virtualiseFiles(): void {
  for (const name of Object.keys(fs.promises)) {
    const sync: unknown = Reflect.get(fs, `${name}Sync`)
    if (typeof sync === 'function')
      Reflect.set(fs.promises, name, async (...given: unknown[]) => sync(...given))
  }
  replace(fs.promises, {
    open,
    readFile,
    stat: async (path: string) => fs.statSync(existing(path)),
    statfs: async (path: string) => ({ bsize: 1e9, blocks: 100, bavail: isFull(existing(path)) ? 0 : 50 }),
  })
  replace(fs, {
    readFile: callbackify(readFile),
    createReadStream: (path: string) => Readable.from([fs.readFileSync(path)]),
  })
  replace(zlib, {
    createZstdCompress: () => atOnce(zlib.zstdCompressSync),
    createZstdDecompress: () => atOnce(zlib.zstdDecompressSync),
  })
}
