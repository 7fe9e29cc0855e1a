import { tcp } from '@libp2p/tcp'
import type { TCPComponents, TCPOptions } from '@libp2p/tcp'
import { TimeoutError, transportSymbol } from '@libp2p/interface'
import type {
  Connection,
  CreateListenerOptions,
  DialTransportOptions,
  Listener,
  MultiaddrConnection,
  Transport,
  Upgrader,
} from '@libp2p/interface'
import type { AbstractMultiaddrConnection } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import type { Server, Socket } from 'node:net'
import { dialFailures } from '../../core/model/paths.ts'
import { nonceIn } from './dial-back.ts'
import type { NetworkLimits } from './settings.ts'

/**
 * TCP that can use IPv6 link-local addresses, the only ones on a link without router or DHCP. `@libp2p/tcp` 11 drops
 * the zone of `/ip6zone/eth0/ip6/fe80::1` when it dials (the kernel then answers EINVAL), and refuses inbound sockets
 * whose remote address has one. Both are corrected here; `@libp2p/tcp` does the rest.
 *
 * A dial that gets no reply is abandoned after `connectTimeoutMs`. This can be short, since the remote kernel replies
 * however busy its machine is, while the handshake that follows may take long. A peer that connects and sends nothing
 * is dropped after `firstBytesTimeoutMs`. A connection that is a dial-back never reaches the handshake.
 */
export function linkLocalTcp(
  limits: TcpLimits,
  options: TCPOptions = {},
  onDialBack: (nonce: string) => void = () => undefined,
): (components: TCPComponents) => Transport {
  return (components) => new LinkLocalTcp(tcp(options)(components), limits, onDialBack)
}

type TcpLimits = Pick<NetworkLimits, 'connectTimeoutMs' | 'firstBytesTimeoutMs'>

/** Dial options with the host that Node's `net.connect` is to use instead of the multiaddr's. */
type ZonedDialOptions = DialTransportOptions & { readonly host?: string }

class LinkLocalTcp implements Transport {
  readonly [transportSymbol] = true as const
  readonly [Symbol.toStringTag] = 'muster-tcp'
  readonly #inner: Transport
  readonly #limits: TcpLimits
  readonly #onDialBack: (nonce: string) => void

  constructor(inner: Transport, limits: TcpLimits, onDialBack: (nonce: string) => void) {
    this.#onDialBack = onDialBack
    this.#inner = inner
    this.#limits = limits
  }

  async dial(address: Multiaddr, options: DialTransportOptions): Promise<Connection> {
    const host = zonedHost(address)
    const { connectTimeoutMs } = this.#limits
    const connecting = new AbortController()
    const timer = setTimeout(
      () => connecting.abort(new TimeoutError(`no connection within ${connectTimeoutMs} ms`)),
      connectTimeoutMs,
    )
    let isConnected = false
    const bounded: ZonedDialOptions = {
      ...options,
      ...(host === undefined ? {} : { host }),
      signal: AbortSignal.any([options.signal, connecting.signal]),
      upgrader: intercept(options.upgrader, () => {
        isConnected = true
        clearTimeout(timer)
      }),
    }
    try {
      return await this.#inner.dial(address, bounded)
    } catch (error) {
      const hasTimedOut = (options.signal.reason as Error | undefined)?.name === 'TimeoutError'
      throw isConnected && hasTimedOut ? new TimeoutError(dialFailures.stalled) : error
    } finally {
      clearTimeout(timer)
    }
  }

  createListener(options: CreateListenerOptions): Listener {
    const listener = this.#inner.createListener({ ...options, upgrader: intercept(options.upgrader) })
    const server = (listener as unknown as { readonly server?: Server }).server
    server?.prependListener('connection', hideZone)
    server?.on('connection', (socket) => {
      setTimeout(() => socket.bytesRead === 0 && socket.destroy(), this.#limits.firstBytesTimeoutMs).unref()
      socket.prependOnceListener('data', (firstBytes: Buffer) => {
        const nonce = nonceIn(firstBytes)
        if (nonce === undefined) return
        socket.destroy()
        this.#onDialBack(nonce)
      })
    })
    return listener
  }

  listenFilter(addresses: Multiaddr[]): Multiaddr[] {
    return this.#inner.listenFilter(addresses)
  }

  dialFilter(addresses: Multiaddr[]): Multiaddr[] {
    return this.#inner.dialFilter(addresses)
  }
}

/** An upgrader that calls back when the transport hands it a connection. */
function intercept(upgrader: Upgrader, connected: () => void = () => undefined): Upgrader {
  const upgradeOutbound: Upgrader['upgradeOutbound'] = (connection, options) => {
    connected()
    return upgrader.upgradeOutbound(inOnePacket(connection), options)
  }
  const upgradeInbound: Upgrader['upgradeInbound'] = (connection, options) =>
    upgrader.upgradeInbound(inOnePacket(connection), options)
  return Object.create(upgrader, {
    upgradeOutbound: { value: upgradeOutbound },
    upgradeInbound: { value: upgradeInbound },
  }) as Upgrader
}

/** `@libp2p/tcp` writes the two bytes of a Noise message's length separately, which doubles the number of packets. */
function inOnePacket(connection: MultiaddrConnection): MultiaddrConnection {
  const tcpConnection = connection as AbstractMultiaddrConnection
  const send = tcpConnection.sendData.bind(tcpConnection)
  tcpConnection.sendData = (data) => {
    const whole = data.sublist(0, 0)
    whole.append(data.subarray())
    return send(whole)
  }
  return connection
}

function zonedHost(address: Multiaddr): string | undefined {
  const [first, second] = address.getComponents()
  return first?.name === 'ip6zone' && second?.name === 'ip6' ? `${second.value}%${first.value}` : undefined
}

/** Removes the zone of `fe80::1%eth0`, so that libp2p can make a multiaddr. The connected socket does not need it. */
function hideZone(socket: Socket): void {
  const [address, zone] = socket.remoteAddress?.split('%') ?? []
  if (zone !== undefined) Object.defineProperty(socket, 'remoteAddress', { value: address })
}
