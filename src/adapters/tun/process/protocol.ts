import type { Duplex } from 'node:stream'
import type { MusterError } from '../../../errors/index.ts'
import type { PlaneAddress, PlaneEvent, PlaneSettings, PlaneState, Routing } from '../data-plane.ts'

// Agent and forwarder exchange lines of JSON on a socket that only root can open. Each request gets one reply, in order.
// `version` and `exit` must never change: with them, an agent replaces the forwarder of another version.

export const socketName = 'tun.sock'
/** The running forwarder locks this file, and writes its process id into it. */
export const pidName = 'forwarder.pid'

export type Request =
  | { readonly kind: 'version' }
  | { readonly kind: 'exit' }
  /** `isFresh`: forget the previous keys and peers. */
  | { readonly kind: 'start'; readonly settings: PlaneSettings; readonly isFresh: boolean }
  | { readonly kind: 'update'; readonly change: Routing }
  | { readonly kind: 'attach'; readonly device: string }
  /** `renews`: this agent has read its plan, and vouches for the peers. */
  | { readonly kind: 'poll'; readonly renews: boolean }

export interface Reply {
  readonly kind: 'reply'
  readonly version?: string
  readonly state?: PlaneState
  readonly address?: PlaneAddress
  readonly isNew?: boolean
  readonly error?: Pick<MusterError, 'code' | 'details'>
}

export type Report = Reply | PlaneEvent

export function send(stream: Duplex | undefined, message: Request | Report): void {
  if (stream?.writable === true) stream.write(`${JSON.stringify(message)}\n`)
}

/** The messages until the stream ends. Throws if it breaks, or carries anything but JSON. */
export async function* messagesOf<T>(stream: Duplex): AsyncGenerator<T> {
  let rest = ''
  for await (const chunk of stream.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = (rest + chunk).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) yield JSON.parse(line) as T
  }
}
