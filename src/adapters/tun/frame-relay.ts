import type { Duplex } from 'node:stream'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import { FrameStream } from './frame-stream.ts'
import { KeyAgreement } from './key-agreement.ts'
import { RelayServer } from './relay-server.ts'
import { UdpSocket } from './udp-socket.ts'

const expireEveryMs = 2_000

export interface FrameRelayInit {
  /** UDP port; 0 takes any free one. */
  readonly port: number
  /** One for each network that is served. */
  readonly relayKeys: readonly Uint8Array[]
  /** Of each sender. */
  readonly bytesPerSecond: number
}

/** The half of `muster relay` that carries the overlay's frames. */
export interface FrameRelay {
  readonly port: number
  /** Takes the stream of a node that cannot use UDP. */
  accept(stream: Duplex, from: UdpEndpoint): void
  stop(): void
}

/** Throws ERR_PORT_IN_USE. */
export async function startFrameRelay({
  port,
  relayKeys,
  bytesPerSecond,
}: FrameRelayInit): Promise<FrameRelay> {
  const flush = (): void => {
    socket.flush()
    FrameStream.flush()
  }
  const socket = await UdpSocket.bind(port, {
    onDatagrams: (inbox, size, step, from) => {
      if (from.port === 0) return
      for (let at = 0; at < size; at += step) server.onDatagram(inbox, at, Math.min(step, size - at), from)
    },
    onDrained: flush,
  })
  const agreement = new KeyAgreement(new Uint8Array(32))
  const server = new RelayServer({ socket, clock: performance, agreement, relayKeys, bytesPerSecond, flush })
  const timer = setInterval(() => server.expire(), expireEveryMs)
  return {
    port: socket.port,
    accept: (stream, from) => server.accept(stream, from),
    stop: () => {
      clearInterval(timer)
      server.stop()
      socket.close()
    },
  }
}
