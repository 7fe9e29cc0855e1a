import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { basename, dirname } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { VolumeArchives } from '../../core/model/volumes.ts'
import { inOwnUnit } from './own-unit.ts'

const tar = [
  'tar',
  '--file=-',
  '--numeric-owner',
  '--acls',
  '--xattrs',
  '--xattrs-include=*',
  '--warning=none',
]
const complaintMax = 300

/** Runs GNU tar. It ends when its pipe is closed, so it does not outlive the agent. */
export class Tar implements VolumeArchives {
  readonly #hasSystemd: boolean

  constructor(hasSystemd: boolean) {
    this.#hasSystemd = hasSystemd
  }

  async check(): Promise<void> {
    if (await start([...tar, '--version']).fault) throw new Error('GNU tar is not installed')
  }

  async *pack(directory: string): AsyncGenerator<Uint8Array, void> {
    const { child, fault } = start(
      this.#apart([
        ...tar,
        '--create',
        '--format=posix',
        '--sparse',
        '-C',
        dirname(directory),
        basename(directory),
      ]),
    )
    yield* child.stdout
    await requireSuccess(fault)
  }

  async unpack(parts: AsyncIterable<Uint8Array>, target: string): Promise<void> {
    // With --ignore-zeros, it reads to the end of the stream.
    const { child, fault } = start(
      this.#apart([...tar, '--extract', '--same-permissions', '--ignore-zeros', '-C', target]),
    )
    let broken: { readonly error: unknown } | undefined
    async function* untilBroken(): AsyncGenerator<Uint8Array> {
      try {
        yield* parts
      } catch (error) {
        broken = { error }
      }
    }
    const [sent] = await Promise.allSettled([pipeline(untilBroken, child.stdin), fault])
    if (broken) throw broken.error
    await requireSuccess(fault)
    if (sent.status === 'rejected') throw sent.reason
    await requireSuccess(start(['sync', '--file-system', target]).fault)
  }

  #apart(command: readonly string[]): readonly string[] {
    return this.#hasSystemd ? inOwnUnit(command, []).command : command
  }
}

/** `fault` resolves when the program has ended, and is empty if it has succeeded. */
function start([program = '', ...words]: readonly string[]): {
  child: ChildProcessWithoutNullStreams
  fault: Promise<string>
} {
  const child = spawn(program, words)
  let complaint = ''
  child.stderr.on(
    'data',
    (part: Buffer) => void (complaint = (complaint + part.toString()).slice(0, complaintMax)),
  )
  const fault = new Promise<string>((resolve) => {
    child.on('error', ({ message }) => resolve(message))
    child.on('close', (code, signal) =>
      resolve(code === 0 ? '' : complaint.split('\n')[0] || `${program} ended with ${code ?? signal}`),
    )
  })
  return { child, fault }
}

async function requireSuccess(fault: Promise<string>): Promise<void> {
  if (await fault) throw new Error(await fault)
}
