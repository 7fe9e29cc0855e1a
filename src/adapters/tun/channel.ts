import type { UdpEndpoint } from '../../core/overlay/path.ts'
import { isSameEndpoint } from '../../core/overlay/path.ts'
import type { Detour } from '../../core/overlay/peer-path.ts'
import { FrameStream } from './frame-stream.ts'
import type { UdpSocket } from './udp-socket.ts'

/** The UDP socket, as far as frames need it. */
export type FrameSocket = Pick<
  UdpSocket,
  'port' | 'outbox' | 'isPlain' | 'room' | 'send' | 'sendShortLived' | 'flush' | 'close'
>

/** What is between a node and a relay: UDP to an endpoint, or a stream. */
export type Channel = UdpEndpoint | FrameStream

/** A relay that carries this node's frames: another machine, or this one for the nodes that are registered here. */
export interface Carrier extends Detour {
  /** Whether frames for this destination leave by a stream. */
  isStream(destination: bigint): boolean
  /** Bytes by which packets must be smaller than the overlay's MTU. */
  readonly narrowerBy: number
  /** Sends the frame that was made in the socket's room, behind space for its envelope. `size` includes that. */
  carry(at: number, size: number, destination: bigint): void
}

/** Sends the datagram that was made in the socket's room. */
export function sendOn(socket: FrameSocket, channel: Channel, at: number, size: number): void {
  if (channel instanceof FrameStream) channel.send(socket.outbox.bytes, at, size)
  else socket.send(size, channel)
}

/** Sends these bytes as a datagram. */
export function sendCopy(socket: FrameSocket, channel: Channel, bytes: Buffer): void {
  const at = socket.room(bytes.length)
  sendOn(socket, channel, at, bytes.copy(socket.outbox.bytes, at))
}

export function endpointOf(channel: Channel): UdpEndpoint {
  return channel instanceof FrameStream ? channel.from : channel
}

export function isSameChannel(a: Channel, b: Channel): boolean {
  return a === b || (!(a instanceof FrameStream) && !(b instanceof FrameStream) && isSameEndpoint(a, b))
}
