import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable, Writable } from 'node:stream'
import type { Hash } from '../../core/model/ids.ts'
import type { Release } from '../../core/model/rollout.ts'
import type { PrepareWork } from '../../core/ports.ts'
import type { ErrorCode } from '../../errors/index.ts'
import { messageOf, MusterError, usage } from '../../errors/index.ts'
import { freeInTransit } from '../../system/transit-buffers.ts'

// An image is hashed and written by a process of its own: the agent has to answer others all the time. The process has no
// network. It asks the agent for the chunks that this machine lacks.
//
//   agent ── release ─▶ writer
//         ◀── wanted ──
//         ── chunk ───▶         … until `done` or `failed`
//
// Chunks go to its standard input, each behind its id and its length. As messages, they would be copied twice more.

const [idBytes, headBytes] = [32, 36]

type ToWriter =
  | { readonly kind: 'release'; readonly release: Release }
  | { readonly kind: 'lacking'; readonly id: Hash; readonly reason: string }

type FromWriter =
  | { readonly kind: 'wanted'; readonly ids: readonly Hash[] }
  | { readonly kind: 'progress'; readonly share: number }
  | { readonly kind: 'done' }
  | {
      readonly kind: 'failed'
      readonly message: string
      /** Of a `MusterError`. */
      readonly error?: { readonly code: ErrorCode; readonly details: MusterError['details'] }
    }

/**
 * Writes a release in a child process, which `command` starts and which calls `serveWriter`. Rethrows the child's error.
 * When `signal` is aborted, the process is killed, which leaves the disk as a power cut does.
 */
export async function writeInChild(
  command: readonly string[],
  release: Release,
  { fetch, onProgress, signal }: PrepareWork,
): Promise<void> {
  signal.throwIfAborted()
  const [program = '', ...rest] = command
  const child = spawn(program, rest, {
    stdio: ['pipe', 'ignore', 'inherit', 'ipc'],
  })
  const input = child.stdin!.on('error', () => undefined)
  const kill = (): void => void child.kill('SIGKILL')
  signal.addEventListener('abort', kill)
  let end: Extract<FromWriter, { kind: 'done' | 'failed' }> | undefined
  const answer = (id: Hash): Promise<void> =>
    fetch(id).then(
      (bytes) => writeChunk(input, id, bytes),
      (error: unknown) => sendToWriter(child, { kind: 'lacking', id, reason: messageOf(error) }),
    )
  child.on('message', (message: FromWriter) => {
    if (message.kind === 'wanted') for (const id of message.ids) void answer(id)
    else if (message.kind === 'progress') onProgress(message.share)
    else end = message
  })
  try {
    sendToWriter(child, { kind: 'release', release })
    // The lock is free once the child has exited, and all its messages have arrived once the channel is closed.
    const [[code, killedBy]] = (await Promise.all([once(child, 'exit'), once(child, 'disconnect')])) as [
      [number | null, string | null],
      unknown,
    ]
    signal.throwIfAborted()
    if (end === undefined) throw new Error(`the image writer exited early (${killedBy ?? code})`)
  } finally {
    signal.removeEventListener('abort', kill)
  }
  if (end.kind === 'done') return
  throw end.error === undefined ? new Error(end.message) : new MusterError(end.error.code, end.error.details)
}

/** The writer's side: runs the agent's request and resolves when it is done. Exits if the agent does. */
export async function serveWriter(
  agent: NodeJS.Process,
  write: (release: Release, work: PrepareWork) => Promise<void>,
): Promise<void> {
  if (agent.send === undefined) throw usage('this command is only run by the agent')
  const sendToAgent = (message: FromWriter): void => void (agent.connected && agent.send?.(message))
  const wanted = new Map<Hash, PromiseWithResolvers<Uint8Array>>()
  agent.once('disconnect', () => agent.exit(1))
  const begun = Promise.withResolvers<Release>()
  const take = (id: Hash): PromiseWithResolvers<Uint8Array> | undefined => {
    const want = wanted.get(id)
    wanted.delete(id)
    return want
  }
  agent.on('message', (message: ToWriter) => {
    if (message.kind === 'release') begun.resolve(message.release)
    else take(message.id)?.reject(new Error(message.reason))
  })
  readChunks(agent.stdin, (id, bytes) => take(id)?.resolve(bytes))
  const unsent: Hash[] = []
  const fetch = (id: Hash): Promise<Uint8Array> => {
    const want = wanted.get(id) ?? Promise.withResolvers<Uint8Array>()
    if (!wanted.has(id) && unsent.push(id) === 1)
      setImmediate(() => sendToAgent({ kind: 'wanted', ids: unsent.splice(0) }))
    wanted.set(id, want)
    return want.promise
  }
  const { signal } = new AbortController()
  const onProgress = (share: number): void => sendToAgent({ kind: 'progress', share })
  const end = await write(await begun.promise, { fetch, onProgress, signal }).then(
    (): FromWriter => ({ kind: 'done' }),
    (error: unknown): FromWriter => ({
      kind: 'failed',
      message: messageOf(error),
      ...(error instanceof MusterError ? { error: { code: error.code, details: error.details } } : {}),
    }),
  )
  await new Promise((resolve) => {
    agent.send!(end, resolve)
  })
  agent.removeAllListeners('disconnect')
  agent.disconnect()
  agent.stdin.destroy()
}

function writeChunk(pipe: Writable, id: Hash, bytes: Uint8Array): void {
  const head = Buffer.alloc(headBytes, id, 'hex')
  head.writeUInt32BE(bytes.byteLength, idBytes)
  pipe.cork()
  pipe.write(head)
  pipe.write(bytes, () => freeInTransit(bytes))
  process.nextTick(() => pipe.uncork())
}

function readChunks(pipe: Readable, onChunk: (id: Hash, bytes: Uint8Array) => void): void {
  const read = (bytes: number): Buffer | null =>
    bytes === 0 ? Buffer.alloc(0) : (pipe.read(bytes) as Buffer | null)
  let head: Buffer | null = null
  pipe.on('readable', () => {
    for (head ??= read(headBytes); head?.length === headBytes; head = read(headBytes)) {
      const length = head.readUInt32BE(idBytes)
      const bytes = read(length)
      // The last read is short if the agent has ended.
      if (bytes?.length !== length) return
      onChunk(head.toString('hex', 0, idBytes), bytes)
    }
  })
}

function sendToWriter(child: ChildProcess, message: ToWriter): void {
  // It may have ended. Then its exit says so.
  child.send(message, () => undefined)
}
