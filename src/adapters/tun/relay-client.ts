import { randomBytes } from 'node:crypto'
import type { Duplex } from 'node:stream'
import type { Instant } from '../../core/model/ids.ts'
import type { RelayState } from '../../core/overlay/intent.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import { isSameEndpoint } from '../../core/overlay/path.ts'
import { messageOf } from '../../errors/index.ts'
import { backoffMs, nextBackoffMs } from '../../system/backoff.ts'
import type { Carrier, Channel, FrameSocket } from './channel.ts'
import { sendCopy, sendOn } from './channel.ts'
import { envelopeBytes, relayKinds, writeEnvelope } from './envelope.ts'
import { FrameStream } from './frame-stream.ts'
import type { KeyAgreement } from './key-agreement.ts'
import type { NativeBytes } from './native-bytes.ts'
import type { Answer } from './registration.ts'
import { encodeRequest, mac, macBytes, nonceBytes } from './registration.ts'

/** How often a registration is renewed: seldom, and while frames are sent, so that a relay's restart is soon healed. */
const renewIdleMs = 5_000
const renewBusyMs = 1_500
const repeatMs = 500
/** Requests without an answer after which a stream is tried too, and after which a registration is given up. */
const streamAfterRequests = 2
const lostAfterRequests = 7
const requestPauseMaxMs = 10_000
/** While a stream works, UDP is tried this often. */
const udpAgainMs = 30_000
/** A stream delays instead of losing, so it is given up later. */
const streamLostAfterRequests = 20
const streamPauseMinMs = 1_000
const streamPauseMaxMs = 30_000
const streamOpenMs = 10_000

/** A machine that may relay. */
export interface RelayTarget {
  readonly name: string
  /** A member's overlay key: on another LAN, its address may lead to another machine. */
  readonly key?: string
  /** Looks up where it listens for UDP. */
  endpoints(): Promise<readonly UdpEndpoint[]>
  openStream(signal: AbortSignal): Promise<Duplex>
}

export interface RelayClientComponents {
  readonly socket: FrameSocket
  readonly clock: { now(): Instant }
  readonly agreement: KeyAgreement
  readonly relayKey: Uint8Array
  /** Whatever arrives on a stream. */
  onDatagram(inbox: NativeBytes, size: number, stream: FrameStream): void
  /** The relay at `by` has seen this node's UDP port at `endpoint`. */
  observed(by: UdpEndpoint, endpoint: UdpEndpoint): void
  /** A `step` is due, or something waits to be sent. */
  wake(): void
  flush(): void
}

/** The requests on one channel. */
class Attempt {
  readonly channel: Channel
  nonce: Buffer = randomBytes(nonceBytes)
  cookie: Buffer = Buffer.alloc(macBytes)
  proof: Buffer = Buffer.alloc(macBytes)
  /** Requests since the last answer, and answers since the last ticket. */
  unanswered = 0
  refused = 0
  askedAt: Instant = -Infinity

  constructor(channel: Channel) {
    this.channel = channel
  }
}

/** Keeps this node registered at one relay: by UDP if that works, or else on a stream. */
export class RelayClient implements Carrier {
  readonly relay: string
  /** 0 while this node is not registered. */
  ticket = 0
  /** When a frame last came through it. */
  heardAt: Instant = -Infinity
  narrowerBy = 0
  readonly #target: RelayTarget
  readonly #components: RelayClientComponents
  readonly #stopped = new AbortController()
  #byUdp: readonly Attempt[] = []
  #byStream: Attempt | undefined
  /** The channel that answered first, or that is registered. */
  #chosen: Attempt | undefined
  #secret: { readonly key: string; readonly secret: Uint8Array | undefined } | undefined
  #isUsed = false
  #lookUpAt: Instant = -Infinity
  #streamAt: Instant
  #streamPauseMs = streamPauseMinMs
  #roundTripMs: number | undefined
  #error = ''

  constructor(target: RelayTarget, components: RelayClientComponents) {
    this.relay = target.name
    this.#target = target
    this.#components = components
    this.#streamAt = components.clock.now() + streamAfterRequests * repeatMs
  }

  /** Whether the first attempts have failed. */
  get isDown(): boolean {
    return this.ticket === 0 && this.#error !== ''
  }

  state(): RelayState {
    const transport = this.isStream() ? 'tcp' : 'udp'
    return this.ticket === 0
      ? { name: this.relay, error: this.#error }
      : { name: this.relay, error: '', transport, rttMs: this.#roundTripMs ?? 0 }
  }

  isStream(): boolean {
    return this.#chosen?.channel instanceof FrameStream
  }

  carry(at: number, size: number, destination: bigint): void {
    const { socket } = this.#components
    if (this.ticket === 0 || this.#chosen === undefined) return
    this.#isUsed = true
    writeEnvelope(socket.outbox.bytes, at, relayKinds.toRelay, this.ticket, destination)
    sendOn(socket, this.#chosen.channel, at, size)
  }

  /** Sends what is due. Returns when the next step is. */
  step(now: Instant): Instant {
    const chosen = this.#chosen
    const limit = this.isStream() ? streamLostAfterRequests : lostAfterRequests
    if (chosen !== undefined && chosen.unanswered >= limit && now >= this.#dueAt(chosen))
      this.#lose(chosen, 'it stopped answering')
    const hasUdp = this.#chosen !== undefined && !this.isStream()
    if (!hasUdp && now >= this.#lookUpAt) void this.#lookUp(now)
    const wantsStream = this.#chosen === undefined && this.#byStream === undefined
    if (wantsStream && now >= this.#streamAt) void this.#openStream()
    const attempts = hasUdp ? [this.#chosen] : [...this.#byUdp, this.#byStream]
    let dueAt = wantsStream ? this.#streamAt : Infinity
    for (const attempt of attempts.flatMap((one) => one ?? [])) {
      if (now >= this.#dueAt(attempt)) this.#ask(attempt, now)
      dueAt = Math.min(dueAt, this.#dueAt(attempt))
    }
    if ((this.#byStream?.unanswered ?? 0) > streamLostAfterRequests) this.#closeStream()
    return dueAt
  }

  /** Returns false if the answer is for another client. */
  answered(answer: Answer, now: Instant): boolean {
    const attempt = [...this.#byUdp, this.#byStream].find((one) => one?.nonce.equals(answer.nonce) === true)
    if (attempt === undefined) return false
    const { channel } = attempt
    if ((this.#target.key ?? answer.key) !== answer.key) return true
    const isStream = channel instanceof FrameStream
    // UDP replaces a stream, and nothing else replaces anything.
    if (this.#chosen !== undefined && this.#chosen !== attempt && (isStream || !this.isStream())) return true
    if (attempt.unanswered === 1) this.#roundTripMs = now - attempt.askedAt
    this.#prove(attempt, answer)
    if (!isStream) this.#components.observed(channel, answer.observed)
    if (answer.ticket === 0) {
      attempt.refused++
      // A stream carries the frames until UDP has a ticket.
      if (this.#chosen === undefined || this.#chosen === attempt) this.#choose(attempt, 0)
      if (attempt.refused > 2) this.#error = 'it does not admit this node'
    } else {
      attempt.refused = 0
      this.#error = ''
      this.#streamPauseMs = streamPauseMinMs
      this.#choose(attempt, answer.ticket)
    }
    return true
  }

  stop(): void {
    this.#stopped.abort()
    this.ticket = 0
    this.#closeStream()
  }

  #prove(attempt: Attempt, { key, cookie }: Answer): void {
    if (this.#secret?.key !== key) this.#secret = { key, secret: this.#components.agreement.relaySecret(key) }
    attempt.nonce = randomBytes(nonceBytes)
    attempt.unanswered = 0
    attempt.cookie = cookie
    attempt.proof = mac(this.#secret.secret ?? cookie, cookie)
  }

  #choose(attempt: Attempt, ticket: number): void {
    const { channel } = attempt
    this.#chosen = attempt
    this.ticket = ticket
    this.narrowerBy = !(channel instanceof FrameStream) && channel.host.includes(':') ? envelopeBytes : 0
    if (attempt !== this.#byStream) this.#closeStream()
  }

  #dueAt(attempt: Attempt): Instant {
    const { askedAt, unanswered, refused } = attempt
    if (unanswered === 0 && refused === 1) return -Infinity
    if (attempt === this.#chosen) {
      if (unanswered > 0) return askedAt + repeatMs
      // A member admits a node as soon as it has its record.
      if (refused > 0) return askedAt + Math.min(refused * repeatMs * 0.25, requestPauseMaxMs)
      return askedAt + (this.#isUsed ? renewBusyMs : renewIdleMs)
    }
    const maxMs = this.ticket === 0 ? requestPauseMaxMs : udpAgainMs
    return (
      askedAt + backoffMs({ firstMs: repeatMs, maxMs }, Math.max(unanswered + refused - lostAfterRequests, 0))
    )
  }

  #ask(attempt: Attempt, now: Instant): void {
    const { socket, relayKey, agreement } = this.#components
    const { channel, nonce, cookie, proof } = attempt
    attempt.askedAt = now
    attempt.unanswered++
    if (attempt === this.#chosen) this.#isUsed = false
    if (this.ticket === 0 && attempt.unanswered > lostAfterRequests) this.#error ||= 'it does not answer'
    sendCopy(socket, channel, encodeRequest(relayKey, { key: agreement.publicKey, nonce, cookie, proof }))
  }

  #lose(attempt: Attempt, error: string): void {
    if (attempt !== this.#chosen) return
    this.#chosen = undefined
    this.ticket = 0
    this.#error = error
    if (attempt === this.#byStream) this.#closeStream()
  }

  async #lookUp(now: Instant): Promise<void> {
    this.#lookUpAt = now + (this.ticket === 0 ? requestPauseMaxMs : udpAgainMs)
    // Behind a proxy, names may not resolve. The stream's error says more.
    const endpoints = await this.#target.endpoints().catch(() => [])
    if (endpoints.length === 0 || this.#stopped.signal.aborted) return
    const known = (endpoint: UdpEndpoint): Attempt | undefined =>
      this.#byUdp.find(
        ({ channel }) => !(channel instanceof FrameStream) && isSameEndpoint(channel, endpoint),
      )
    const attempts = endpoints.map((endpoint) => known(endpoint) ?? new Attempt(endpoint))
    const chosen = this.#byUdp.filter((one) => one === this.#chosen && !attempts.includes(one))
    this.#byUdp = [...attempts, ...chosen]
    this.#components.wake()
  }

  async #openStream(): Promise<void> {
    const components = this.#components
    const retryLater = (): void => {
      this.#streamAt = components.clock.now() + this.#streamPauseMs
      this.#streamPauseMs = nextBackoffMs(this.#streamPauseMs, streamPauseMaxMs)
    }
    this.#streamAt = Infinity
    try {
      const signal = AbortSignal.any([this.#stopped.signal, AbortSignal.timeout(streamOpenMs)])
      const duplex = await this.#target.openStream(signal)
      const stream = new FrameStream(
        duplex,
        { host: '', port: 0 },
        {
          onDatagram: (inbox, size, from) => components.onDatagram(inbox, size, from),
          onDrained: () => components.flush(),
          onClosed: () => {
            this.#lose(attempt, 'it closed the connection')
            if (this.#byStream === attempt) this.#byStream = undefined
            if (this.ticket === 0) this.#error ||= 'it closed the connection: it may not serve this network'
            retryLater()
            components.wake()
          },
        },
      )
      const attempt = new Attempt(stream)
      this.#byStream = attempt
      if (this.#stopped.signal.aborted || this.#chosen !== undefined) this.#closeStream()
    } catch (error) {
      const detail = messageOf(error)
      if (this.#chosen === undefined) this.#error = `no answer by UDP, and TCP failed: ${detail}`
      retryLater()
    }
    components.wake()
  }

  #closeStream(): void {
    const channel = this.#byStream?.channel
    this.#byStream = undefined
    if (channel instanceof FrameStream) channel.close()
  }
}
