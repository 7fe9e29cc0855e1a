import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf, MusterError } from '../../errors/index.ts'
import { nextBackoffMs } from '../../system/backoff.ts'
import { closing } from '../../system/disposable.ts'
import type { Finished } from '../run.ts'
import { JsonSocket } from './json-socket.ts'
import type { Answer } from './monitor.ts'

// Runs commands in a machine without a network, through QEMU's guest agent (qemu-guest-agent in the machine, a virtio
// port, and this socket). The socket serves one client at a time, so each request uses its own connection.

interface ExecStatus {
  readonly exited: boolean
  readonly exitcode?: number
  readonly signal?: number
  readonly 'out-data'?: string
  readonly 'err-data'?: string
}

export interface GuestExecOptions {
  readonly input?: string
  readonly timeoutMs?: number
  /** How long to wait for each answer of the agent itself. */
  readonly silenceMs?: number
}

/** Runs a command in a machine to its end. Throws ERR_VM_GUEST if the agent does not answer or the time is over. */
export async function guestExec(
  path: string,
  machine: string,
  command: readonly string[],
  options: GuestExecOptions = {},
): Promise<Finished> {
  const timeoutMs = options.timeoutMs ?? 120_000
  const silenceMs = options.silenceMs ?? 20_000
  const giveUpAt = performance.now() + timeoutMs
  const [program = '', ...args] = command
  try {
    const { pid } = await ask<{ pid: number }>(path, silenceMs, 'guest-exec', {
      path: program,
      arg: args,
      env: [
        'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
        'HOME=/root',
        'LANG=C.UTF-8',
      ],
      'capture-output': true,
      ...(options.input === undefined ? {} : { 'input-data': Buffer.from(options.input).toString('base64') }),
    })
    for (let pauseMs = 20; ; pauseMs = nextBackoffMs(pauseMs, 500)) {
      const status = await ask<ExecStatus>(path, silenceMs, 'guest-exec-status', { pid })
      if (status.exited) return finished(status)
      if (performance.now() > giveUpAt) throw new Error(`'${command.join(' ')}' timed out`)
      await sleep(pauseMs)
    }
  } catch (error) {
    throw new MusterError('ERR_VM_GUEST', { name: machine, detail: messageOf(error) }, { cause: error })
  }
}

async function ask<T>(path: string, timeoutMs: number, execute: string, args: object): Promise<T> {
  await using socket = closing(await JsonSocket.connect(path, timeoutMs))
  await synchronise(socket, timeoutMs)
  socket.send({ execute, arguments: args })
  const answer = await socket.next<Answer>(
    (value) => value.return !== undefined || value.error !== undefined,
    timeoutMs,
  )
  if (answer.error !== undefined) throw new Error(answer.error.desc)
  return answer.return as T
}

/**
 * Skips what an earlier client left behind: the agent drops an incomplete command at the byte 0xFF, and all answers before
 * the one with this id belong to other clients. The port can lose bytes when its client changes, so this asks again.
 */
async function synchronise(socket: JsonSocket, timeoutMs: number): Promise<void> {
  const giveUpAt = performance.now() + timeoutMs
  for (let waitMs = timeoutMs / 64; ; waitMs *= 2) {
    const id = randomInt(2 ** 31)
    socket.send({ execute: 'guest-sync-delimited', arguments: { id } }, Buffer.from([0xff]))
    const leftMs = giveUpAt - performance.now()
    try {
      await socket.next<Answer>((value) => value.return === id, Math.min(waitMs, leftMs))
      return
    } catch (error) {
      if (waitMs >= leftMs) throw error
    }
  }
}

function finished(status: ExecStatus): Finished {
  const text = (data: string | undefined): string => Buffer.from(data ?? '', 'base64').toString('utf8')
  return {
    // As in a shell: 128 plus the number of the signal.
    code: status.exitcode ?? 128 + (status.signal ?? 0),
    stdout: text(status['out-data']),
    stderr: text(status['err-data']),
  }
}
