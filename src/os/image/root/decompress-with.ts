import { spawn } from 'node:child_process'
import { Duplex } from 'node:stream'
import { DamagedInput } from '../../../system/damaged.ts'

/** Decompresses a format that Node does not know with the program of the same name. Fails with DamagedInput. */
export function decompressWith(program: 'xz' | 'bzip2'): Duplex {
  const child = spawn(program, ['-dc'], { stdio: ['pipe', 'pipe', 'ignore'] })
  const stream = new Duplex({
    read: () => void child.stdout.resume(),
    write: (chunk: Buffer, _encoding, done) => void child.stdin.write(chunk, () => done()),
    final: (done) => void child.stdin.end(() => done()),
    destroy: (error, done) => {
      child.stdin.destroy()
      child.stdout.destroy()
      done(error)
    },
  })
  const fail = (why: string): void =>
    void stream.destroy(new DamagedInput(`it is compressed with ${program}, ${why}`))
  // The exit code says more than a broken pipe.
  child.stdin.on('error', () => undefined)
  child.stdout.on('data', (chunk: Buffer) => stream.push(chunk) || child.stdout.pause())
  child.on('error', () => fail('which is not installed: install it, or use gzip or zstd'))
  child.on('close', (code) => (code === 0 ? stream.push(null) : fail('and damaged or truncated')))
  return stream
}
