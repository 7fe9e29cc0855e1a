import { TimeoutError } from '@libp2p/interface'
import type { Connection, Stream } from '@libp2p/interface'
import { encodeCanonical } from '../../core/model/codec.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { TokenBuckets } from '../../core/model/token-bucket.ts'
import type { RefusalCode } from '../../core/ports.ts'
import { admissionFrameBytesMax, admit, linkProtocol } from './admission.ts'
import type { AdmissionTerms } from './admission.ts'
import { relayOf } from './endpoints.ts'
import type { AddressReport } from './link-path.ts'
import { decodeReport, isUntranslated, pathOf, reportFor } from './link-path.ts'
import { admissionStream, closeQuietly, describe, framesOf, isGarbage, PeerLink } from './peer-link.ts'
import type { LinkCallbacks } from './peer-link.ts'
import type { SendQueue } from './send-queue.ts'
import type { NetworkLimits } from './settings.ts'

/** With more links than this, each one is pinged less often than configured, so that the total stays small. */
export const linksWithoutStretch = 20

export interface LinkSetupInit {
  readonly self: NodeId
  readonly session: string
  /** The admission key that both ends of a connection prove. */
  readonly key: (connection: Connection) => Uint8Array
  readonly version: number
  readonly limits: NetworkLimits
  /** Why this peer is currently refused, if it is. */
  readonly barred: (peer: NodeId, connection: Connection) => AdmissionTerms['barred']
  /** Whether a connection proves this node's current secret. */
  readonly isCurrent: (connection: Connection) => boolean
  readonly own: () => Pick<AddressReport, 'networks' | 'port' | 'relays'>
  /** The name for the peer id of a relay. */
  readonly relayName: (relay: NodeId) => string
  readonly queueOf: (peer: NodeId, opener: NodeId) => SendQueue
  readonly linkCount: () => number
  readonly refused: (peer: NodeId, address: string, code: RefusalCode, detail: string) => void
  /** The connection broke before the peer was refused or admitted. */
  readonly failed: (peer: NodeId, detail: string) => void
  readonly admitted: (link: PeerLink) => void
  readonly callbacks: LinkCallbacks
}

/** Turns connections into links. The side that dialled opens the stream, and both ends prove membership. */
export class LinkSetup {
  readonly #init: LinkSetupInit
  readonly #messages: TokenBuckets
  readonly #bytes: TokenBuckets
  /** Inbound connections whose peer has not opened its stream yet. */
  readonly #awaited = new Map<Connection, NodeJS.Timeout>()

  constructor(init: LinkSetupInit) {
    this.#init = init
    const { limits } = init
    this.#messages = new TokenBuckets(limits.messagesPerSecondMax, limits.messagesBurstMax)
    this.#bytes = new TokenBuckets(limits.bytesPerSecondMax, limits.bytesBurstMax)
  }

  /** Opens the stream on a connection that we dialled. Never rejects. */
  async open(connection: Connection): Promise<void> {
    const signal = AbortSignal.timeout(this.#init.limits.admissionTimeoutMs)
    try {
      await this.#admit(connection, await connection.newStream(linkProtocol, { signal }), 'opener', signal)
    } catch (error) {
      this.#failed(connection, error)
    }
  }

  /** Answers on a stream that a peer opened. Never rejects. */
  async answer(connection: Connection, stream: Stream): Promise<void> {
    this.expectNoLink(connection)
    const signal = AbortSignal.timeout(this.#init.limits.admissionTimeoutMs)
    try {
      await this.#admit(connection, stream, 'answerer', signal)
    } catch (error) {
      this.#failed(connection, error)
    }
  }

  /** Closes an inbound connection if the peer does not open its stream in time: it would only take up a place. */
  expect(connection: Connection): void {
    const timer = setTimeout(
      () => this.#failed(connection, new TimeoutError('the peer did not open a stream')),
      this.#init.limits.admissionTimeoutMs,
    )
    timer.unref()
    this.#awaited.set(connection, timer)
    connection.addEventListener('close', () => {
      clearTimeout(timer)
      this.#awaited.delete(connection)
    })
  }

  /** Stops waiting for the stream of a link on this connection. */
  expectNoLink(connection: Connection): void {
    clearTimeout(this.#awaited.get(connection))
    this.#awaited.delete(connection)
  }

  async #admit(
    connection: Connection,
    stream: Stream,
    role: 'opener' | 'answerer',
    signal: AbortSignal,
  ): Promise<void> {
    const { self, session, version, limits } = this.#init
    const peer = connection.remotePeer.toString()
    const frames = framesOf(stream)
    const ownReport = reportFor(connection, this.#init.own())
    const admission = await admit(admissionStream(frames, admissionFrameBytesMax, signal), {
      self,
      peer,
      role,
      key: this.#init.key(connection),
      version,
      session,
      extension: encodeCanonical(ownReport),
      barred: this.#init.barred(peer, connection),
    })
    if (admission.kind === 'refused') {
      const detail = admission.by === 'us' ? admission.detail : `it refused this node: ${admission.detail}`
      // The secrets may have changed since the handshake, and the verdict on a previous one is no news.
      if (admission.code === 'TokenRotated' && !this.#init.isCurrent(connection))
        this.#init.failed(peer, detail)
      else this.#init.refused(peer, connection.remoteAddr.toString(), admission.code, detail)
      if (admission.by === 'us' && admission.code === 'NotAdmitted') await hungUp(connection, signal)
      await closeQuietly(connection)
      return
    }
    // Barred in the meantime.
    if (this.#init.barred(peer, connection) !== undefined) return await closeQuietly(connection)
    const opener = role === 'opener' ? self : peer
    const endpoint = connection.remoteAddr.toString()
    const [report, relay] = [decodeReport(admission.extension), relayOf(endpoint)]
    this.#init.admitted(
      new PeerLink({
        peer,
        opener,
        session: admission.session,
        path: pathOf(endpoint, ownReport, report),
        isUntranslated: report !== undefined && isUntranslated(ownReport, report),
        relay: relay && this.#init.relayName(relay),
        report,
        connection,
        stream,
        frames,
        queue: this.#init.queueOf(peer, opener),
        limits,
        messages: this.#messages,
        bytes: this.#bytes,
        callbacks: this.#init.callbacks,
        stretch: () => Math.max(1, this.#init.linkCount() / linksWithoutStretch),
      }),
    )
  }

  /** Closes a connection after an error. What no member would do is reported as a refusal. */
  #failed(connection: Connection, error: unknown): void {
    const peer = connection.remotePeer.toString()
    const code = refusalOf(error)
    if (code === undefined) this.#init.failed(peer, describe(error))
    else this.#init.refused(peer, connection.remoteAddr.toString(), code, describe(error))
    void closeQuietly(connection)
  }
}

/**
 * Waits until the peer closes the connection, which it does when it has read the verdict, or until the signal. A slow peer
 * still writes when the verdict arrives: on a closed connection that fails, and it never learns why it was refused.
 */
async function hungUp(connection: Connection, signal: AbortSignal): Promise<void> {
  if (connection.status !== 'open' || signal.aborted) return
  await new Promise<void>((resolve) => {
    connection.addEventListener('close', () => resolve(), { once: true })
    signal.addEventListener('abort', () => resolve(), { once: true })
  })
}

function refusalOf(error: unknown): RefusalCode | undefined {
  if (isGarbage(error)) return 'Garbage'
  const name = error instanceof Error ? error.name : ''
  return notProved.has(name) ? 'NotAdmitted' : undefined
}

/** Errors of a peer that spoke another protocol, or did not speak in time. */
const notProved: ReadonlySet<string> = new Set(['UnsupportedProtocolError', 'AbortError', 'TimeoutError'])
