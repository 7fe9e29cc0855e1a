import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Hash } from '../../core/model/ids.ts'
import type { Release } from '../../core/model/rollout.ts'
import type { PrepareWork } from '../../core/ports.ts'
import type { ErrorCode } from '../../errors/index.ts'
import { messageOf, MusterError, usage } from '../../errors/index.ts'

// An image is hashed and written by a process of its own: the agent has to answer others all the time. The process has no
// network. It asks the agent for the chunks that this machine lacks.
//
//   agent ── release ─▶ writer
//         ◀── wanted ──
//         ── chunk ───▶         … until `done` or `failed`

type ToWriter =
  | { readonly kind: 'release'; readonly release: Release }
  | { readonly kind: 'chunk'; readonly id: Hash; readonly bytes: Uint8Array }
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
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    serialization: 'advanced',
  })
  const kill = (): void => void child.kill('SIGKILL')
  signal.addEventListener('abort', kill)
  let end: Extract<FromWriter, { kind: 'done' | 'failed' }> | undefined
  const answer = async (id: Hash): Promise<void> => {
    const chunk = await fetch(id).then(
      (bytes): ToWriter => ({ kind: 'chunk', id, bytes }),
      (error: unknown): ToWriter => ({ kind: 'lacking', id, reason: messageOf(error) }),
    )
    sendToWriter(child, chunk)
  }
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
  agent.on('message', (message: ToWriter) => {
    if (message.kind === 'release') return begun.resolve(message.release)
    const want = wanted.get(message.id)
    wanted.delete(message.id)
    if (message.kind === 'chunk') want?.resolve(message.bytes)
    else want?.reject(new Error(message.reason))
  })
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
}

function sendToWriter(child: ChildProcess, message: ToWriter): void {
  // It may have ended. Then its exit says so.
  child.send(message, () => undefined)
}
