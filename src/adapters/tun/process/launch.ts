import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../../../errors/index.ts'
import { pidName, socketName } from './protocol.ts'

const retryMs = 10
/** A forwarder that leaves the work to another one exits. That one gets so many more attempts to listen. */
const attemptsAfterExit = 200
/** Starts the forwarder again when a signal has killed it, also while there is no agent. */
const supervisor = 'while "$@"; [ $? -gt 128 ]; do sleep 0.1; done'

/**
 * Connects to the forwarder of this runtime directory. systemd starts it on the first connection. Where nothing listens,
 * it is started here, detached. Throws ERR_FORWARDER.
 */
export async function reachForwarder(
  directory: string,
  command: readonly string[],
  signal: AbortSignal,
): Promise<Socket> {
  const path = join(directory, socketName)
  let socket = await tryConnect(path)
  if (socket !== undefined) return socket
  signal.throwIfAborted()
  const child = spawn('/bin/sh', ['-c', supervisor, 'sh', ...command, directory], {
    detached: true,
    stdio: 'ignore',
  })
  child.on('error', () => undefined).unref()
  for (let left = attemptsAfterExit; left > 0 && socket === undefined;) {
    await sleep(retryMs, undefined, { signal })
    if (child.exitCode !== null || child.signalCode !== null) left--
    socket = await tryConnect(path)
  }
  if (socket !== undefined) return socket
  throw new MusterError('ERR_FORWARDER', {
    detail: `\`${[...command, directory].join(' ')}\` exited without listening`,
  })
}

async function tryConnect(path: string): Promise<Socket | undefined> {
  const socket = connect(path).on('error', () => undefined)
  return once(socket, 'connect').then(
    () => socket,
    () => undefined,
  )
}

/** Kills the forwarder of this runtime directory. One that is still loading has not written its id, and is spared. */
export function killForwarder(directory: string): void {
  try {
    const pid = Number(readFileSync(join(directory, pidName), 'utf8'))
    // The id may be a previous forwarder's, and belong to another program by now.
    if (readFileSync(`/proc/${pid}/cmdline`, 'utf8').endsWith(`\0forwarder\0${directory}\0`))
      process.kill(pid, 'SIGKILL')
  } catch {
    // It is gone already.
  }
}
