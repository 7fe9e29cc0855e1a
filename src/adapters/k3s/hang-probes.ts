import { open, readFile } from 'node:fs/promises'
import { connect } from 'node:http2'
import { createConnection } from 'node:net'
import type { Reply } from './hang-watch.ts'
import { answerTimeoutMs } from './local-https.ts'

/** Classifies a request that resolves with undefined when it fails. A refusal comes immediately. */
export async function replyTo(request: Promise<unknown>): Promise<Reply> {
  const startedAt = performance.now()
  if ((await request) !== undefined) return 'answered'
  return performance.now() - startedAt > 0.9 * answerTimeoutMs ? 'silent' : 'absent'
}

/** Lists the pods of the container runtime on this socket, as the kubelet does every second. */
export function askRuntime(path: string, timeoutMs: number = answerTimeoutMs): Promise<Reply> {
  const { promise, resolve } = Promise.withResolvers<Reply>()
  const timer = setTimeout(resolve, timeoutMs, 'silent')
  // EAGAIN: the queue of connections that it has not accepted is full.
  const onError = ({ code }: NodeJS.ErrnoException): void => resolve(code === 'EAGAIN' ? 'silent' : 'absent')
  const socket = createConnection(path).on('error', onError)
  const session = connect('http://localhost', { createConnection: () => socket }).on('error', onError)
  session
    .request({
      ':method': 'POST',
      ':path': '/runtime.v1.RuntimeService/ListPodSandbox',
      'content-type': 'application/grpc',
    })
    .on('error', onError)
    .on('close', () => resolve('answered'))
    .resume()
    // An empty gRPC message.
    .end(Buffer.alloc(5))
  return promise.finally(() => {
    clearTimeout(timer)
    session.destroy()
    socket.destroy()
  })
}

/** Writes a directory's times to its disk. This needs no free space, and leaves no file. */
export async function touchDurably(path: string, now: Date): Promise<void> {
  await using directory = await open(path, 'r')
  await directory.utimes(now, now)
  await directory.sync()
}

/** Whether a signal has stopped this process. */
export async function isStopped(pid: number): Promise<boolean> {
  return /^State:\s+T/m.test(await readFile(`/proc/${pid}/status`, 'utf8').catch(() => ''))
}
