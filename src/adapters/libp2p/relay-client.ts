import { setTimeout as sleep } from 'node:timers/promises'
import type { Connection } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import { multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import { membersMax } from '../../core/model/limits.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import { relayMultiaddr, relayName } from '../../core/model/relay.ts'
import type { RelayStatus } from '../../core/ports.ts'
import type { Environment } from '../../system/proxy.ts'
import { proxyOf } from '../../system/proxy.ts'
import { openWebSocket } from '../../system/web-socket.ts'
import type { BareHost } from './bare-host.ts'
import { startBareHost } from './bare-host.ts'
import type { CircuitEnd } from './circuits.ts'
import { acceptCircuits } from './circuits.ts'
import { connectionOf } from './duplex.ts'
import type { Frames } from './peer-link.ts'
import { describe } from './peer-link.ts'
import type { Observer } from './public-addresses.ts'
import { redialMs } from './reconnect.ts'
import type { ClientRole, RelayLinkKeys } from './relay-protocol.ts'
import {
  controlKind,
  controlProtocol,
  linkPath,
  openControl,
  relayLinkKeys,
  sendControl,
  tagReply,
} from './relay-protocol.ts'
import type { NetworkLimits, NetworkLogger } from './settings.ts'
import { libp2pLogger } from './settings.ts'

export interface RelayClientInit {
  readonly address: RelayAddress
  readonly relayKey: Uint8Array
  readonly identitySeed: Uint8Array
  readonly role: ClientRole
  readonly environment: Environment
  readonly limits: NetworkLimits
  readonly logger: NetworkLogger
  /** The host that takes incoming circuits; undefined for a visitor. */
  readonly end: CircuitEnd | undefined
  /** These nodes are connected to the relay. It may lie: only a connection proves that they exist. */
  readonly found: (peers: readonly NodeId[]) => void
  readonly changed: () => void
}

/** Stays connected to one `muster relay`. Import this file lazily: it loads TLS. */
export class RelayClient {
  readonly name: string
  /** Nodes that are connected to the relay. */
  readonly present: Set<NodeId> = new Set()
  /** Live systems that are connected to it. Only a visitor learns of them. */
  installers: readonly NodeId[] = []
  /** While connected. */
  carrier: Connection | undefined
  /** While connected, unless through a proxy: the relay then sees the proxy. */
  observer: Observer | undefined
  readonly #init: RelayClientInit
  readonly #keys: RelayLinkKeys
  readonly #stopping = new AbortController()
  #running: Promise<void> | undefined
  #error = ''
  #rttMs: number | undefined

  constructor(init: RelayClientInit) {
    this.#init = init
    this.#keys = relayLinkKeys(init.relayKey)
    this.name = relayName(init.address)
  }

  get status(): RelayStatus {
    const { name } = this
    if (this.carrier !== undefined)
      return { name, kind: 'relay', state: 'connected', error: '', rttMs: this.#rttMs }
    const state = this.#error === '' ? 'connecting' : 'failed'
    return { name, kind: 'relay', state, error: this.#error, rttMs: undefined }
  }

  start(): void {
    this.#running = this.#run()
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.carrier?.abort(new Error('stopping'))
    await this.#running
  }

  async #run(): Promise<void> {
    const { identitySeed, limits, logger, end } = this.#init
    const { signal } = this.#stopping
    const host = await startBareHost(identitySeed, [this.#keys], limits, logger)
    if (end !== undefined) await acceptCircuits(host.libp2p, () => true, end)
    const backoff = { backoffMinMs: limits.backoffMinMs, backoffMaxMs: limits.relayBackoffMaxMs }
    for (let failures = 0; !signal.aborted; failures++) {
      const startedAt = performance.now()
      const error = describe(await this.#connectAndServe(host).catch((failure: unknown) => failure))
      if (signal.aborted) break
      if (error !== this.#error) logger.warn({ reason: 'RelayUnreachable' }, `relay ${this.name}: ${error}`)
      if (this.carrier !== undefined && performance.now() - startedAt > limits.relayBackoffMaxMs) failures = 0
      this.#error = error
      this.carrier = this.observer = this.#rttMs = undefined
      this.present.clear()
      this.installers = []
      this.#init.changed()
      await sleep(redialMs(failures, backoff, Math.random()), undefined, { signal }).catch(() => undefined)
    }
    await host.libp2p.stop()
  }

  /** Rejects when the connection cannot be made, or ends. */
  async #connectAndServe({ libp2p, upgrader }: BareHost): Promise<never> {
    const { address, environment, limits, logger, role } = this.#init
    const within = (ms: number): AbortSignal =>
      AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(ms)])
    const socket = await openWebSocket(address, linkPath, {
      signal: within(limits.firstBytesTimeoutMs),
      environment,
    })
    const raw = connectionOf(socket, {
      remoteAddr: multiaddr(relayMultiaddr(address)),
      direction: 'outbound',
      log: libp2pLogger(logger).forComponent('relay'),
    })
    try {
      const signal = within(limits.handshakeTimeoutMs)
      const bytes = byteStream(raw)
      await bytes.write(this.#keys.tag, { signal })
      if ((await bytes.read({ bytes: 1, signal })).get(0) !== tagReply.served)
        throw new Error(
          'it does not serve this network: add the output of `muster relay key` to its key file',
        )
      const carrier = await upgrader.upgradeOutbound(bytes.unwrap(), { signal })
      const terms = { self: libp2p.peerId.toString(), keys: this.#keys, extension: role, signal }
      const { frames, extension } = await openControl(
        await carrier.newStream(controlProtocol, { signal }),
        carrier,
        terms,
      )
      signal.throwIfAborted()
      this.#onConnected(carrier, frames, extension)
      return await this.#serve(frames, carrier)
    } finally {
      raw.abort(new Error('the connection to the relay ended'))
    }
  }

  #onConnected(carrier: Connection, frames: Frames, host: string): void {
    const { address, environment, logger } = this.#init
    const url = new URL(`https://${relayName({ ...address, port: 1 })}`)
    url.port = String(address.port)
    const requestDialBack = (request: Uint8Array): void => sendControl(frames, controlKind.dialBack, request)
    if (proxyOf(url, environment) === undefined)
      this.observer = { host, dialledPort: undefined, requestDialBack }
    this.carrier = carrier
    this.#error = ''
    logger.info({ reason: 'RelayConnected' }, `connected to relay ${this.name}`)
    this.#init.changed()
  }

  async #serve(frames: Frames, carrier: Connection): Promise<never> {
    const { relayPingMs, linkAnswerMs } = this.#init.limits
    let pingedAt: number | undefined
    let reason = 'the connection was lost'
    const ping = (): void => {
      if (pingedAt === undefined) {
        pingedAt = performance.now()
        sendControl(frames, controlKind.ping)
      } else if (performance.now() - pingedAt >= linkAnswerMs) {
        reason = `no response for ${Math.round(linkAnswerMs / 1_000)} s`
        carrier.abort(new Error(reason))
      }
    }
    ping()
    const timer = setInterval(ping, relayPingMs)
    try {
      for (;;) {
        const frame = Buffer.from((await frames.read()).subarray())
        if (frame[0] === controlKind.pong && pingedAt !== undefined) {
          this.#rttMs = performance.now() - pingedAt
          pingedAt = undefined
        } else this.#takeNodes(frame)
      }
    } catch (error) {
      throw new Error(reason, { cause: error })
    } finally {
      clearInterval(timer)
    }
  }

  #takeNodes(frame: Buffer): void {
    const peers = frame
      .toString('latin1', 1)
      .split(' ')
      .filter((id) => /^12D3KooW[1-9A-HJ-NP-Za-km-z]{44}$/.test(id))
    if (frame[0] === controlKind.installers) this.installers = peers.slice(0, membersMax)
    if (frame[0] === controlKind.gone) for (const peer of peers) this.present.delete(peer)
    if (frame[0] !== controlKind.present) return
    const taken = peers.slice(0, membersMax - this.present.size)
    for (const peer of taken) this.present.add(peer)
    this.#init.found(taken)
  }
}
