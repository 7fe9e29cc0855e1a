// How other commands use a running `muster connect`: on its unix socket they send a line `TARGET NODE`, and get an empty
// line or an error. The bytes of the target follow.
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import type { RemoteSocket } from '../../api/call.ts'
import type { TunnelTarget } from '../../core/model/connect.ts'
import { nodeDomain } from '../../core/model/node-names.ts'
import { MusterError } from '../../errors/index.ts'
import type { Environment } from '../../system/proxy.ts'
import { thisProgram } from '../../system/this-program.ts'
import { shellWord } from '../ssh/shell-word.ts'

const lineBytesMax = 4_096

/** Where `muster connect` keeps its socket and its files. */
export function connectDirectory(environment: Environment): string {
  const base = environment['XDG_RUNTIME_DIR'] || join(environment['HOME'] || homedir(), '.cache')
  return environment['MUSTER_CONNECT_DIRECTORY'] || join(base, 'muster-connect')
}

export function socketIn(directory: string): string {
  return join(directory, 'socket')
}

/** Where to connect. Node for Windows has only named pipes, so there the socket is a file with the name of one. */
export function addressIn(directory: string): string {
  const path = socketIn(directory)
  return process.platform === 'win32' && existsSync(path) ? readFileSync(path, 'utf8') : path
}

/** The directory of the `muster connect` through which a host is reached; undefined if it is reached directly. */
export function connectDirectoryFor(host: string): string | undefined {
  const directory = connectDirectory(process.env)
  return host.endsWith(`.${nodeDomain}`) && existsSync(socketIn(directory)) ? directory : undefined
}

/** The `ProxyCommand` for ssh. */
export function proxyCommand(directory: string): string {
  const words = [...thisProgram(), 'connect', 'stdio', directory]
  // On Windows, ssh starts the command without a shell.
  const quoted = process.platform === 'win32' ? (word: string) => `"${word}"` : shellWord
  return `${words.map((word) => quoted(word).replaceAll('%', '%%')).join(' ')} %h`
}

/** The agent's API of a node. */
export function agentThrough(directory: string, host: string): RemoteSocket {
  return { path: host, connect: (signal) => openThrough(directory, 'agent', host, signal) }
}

/** Throws ERR_CONNECT. */
export async function openThrough(
  directory: string,
  target: TunnelTarget,
  host: string,
  signal?: AbortSignal,
): Promise<Duplex> {
  const socket = connect({ path: addressIn(directory), allowHalfOpen: true })
  const abort = (): void => void socket.destroy(new Error('aborted'))
  signal?.addEventListener('abort', abort)
  try {
    await once(socket, 'connect')
    socket.on('error', () => undefined).write(`${target} ${host.replace(`.${nodeDomain}`, '')}\n`)
    const detail = await readLine(socket)
    if (detail !== '') throw new MusterError('ERR_CONNECT', { host, detail })
    return socket
  } catch (error) {
    socket.destroy()
    if (error instanceof MusterError) throw error
    throw new MusterError(
      'ERR_CONNECT',
      { host, detail: '`muster connect` is not running' },
      { cause: error },
    )
  } finally {
    signal?.removeEventListener('abort', abort)
  }
}

/** Reads one line, and leaves what follows it in the stream. Rejects if the stream ends first. */
export function readLine(stream: Duplex): Promise<string> {
  let line = ''
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new Error('the stream ended'))
    const read = (): void => {
      for (
        let byte = stream.read(1) as Buffer | null;
        byte !== null;
        byte = stream.read(1) as Buffer | null
      ) {
        if (byte[0] === 0x0a) {
          stream.off('readable', read).off('end', fail).off('close', fail)
          return resolve(Buffer.from(line, 'latin1').toString())
        }
        line += byte.toString('latin1')
        if (line.length > lineBytesMax) return void stream.destroy()
      }
    }
    stream.on('readable', read).on('end', fail).on('close', fail)
  })
}
