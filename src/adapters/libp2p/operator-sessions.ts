import { randomBytes } from 'node:crypto'
import type { Duplex } from 'node:stream'
import type { Connection, Libp2p, Stream } from '@libp2p/interface'
import { decodeStrict } from '../../core/model/codec.ts'
import type { ConnectChallenge, ConnectProof, TunnelTarget } from '../../core/model/connect.ts'
import { tunnelTargets } from '../../core/model/connect.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import type { TrustRefusal } from '../../core/model/trust.ts'
import { splice } from '../../system/splice.ts'
import { reasonOf } from './dial-peer.ts'
import { duplexOf } from './duplex.ts'
import type { SessionVerdict } from './operator-protocol.ts'
import { proofCodec, sessionProtocol, shortFrames, tunnelProtocol, tunnelsMax } from './operator-protocol.ts'
import type { NetworkLimits, NetworkLogger } from './settings.ts'

const sessionsMax = 32

/** How soon a session ends after its key was removed. */
const keyCheckMs = 500

/** What the agent decides about operators. */
export interface OperatorGate {
  hasPlan(): boolean
  refusal(credentials: { readonly key: string; readonly hasOldToken: boolean }): TrustRefusal | undefined
  isGenuine(challenge: ConnectChallenge, proof: ConnectProof): boolean
  open(target: TunnelTarget): Promise<Duplex>
}

export interface OperatorSessionsInit {
  readonly limits: Pick<NetworkLimits, 'admissionTimeoutMs' | 'relaySilenceMs'>
  readonly logger: NetworkLogger
  readonly hasCurrentToken: (connection: Connection) => boolean
  /** This connection will not become a link. */
  readonly claimed: (connection: Connection) => void
}

/** The node's side of `muster connect`. The core never hears of these connections. */
export class OperatorSessions {
  readonly #init: OperatorSessionsInit
  /** The key of each session. */
  readonly #sessions = new Map<Connection, string>()
  #gate: OperatorGate | undefined

  constructor(init: OperatorSessionsInit) {
    this.#init = init
  }

  /** Until this is called, no operator gets in. */
  serve(gate: OperatorGate): void {
    this.#gate = gate
  }

  async start(libp2p: Libp2p): Promise<void> {
    await libp2p.handle(
      sessionProtocol,
      (stream, connection) =>
        this.#runSession(stream, connection, libp2p.peerId.toString()).catch((error: Error) =>
          connection.abort(error),
        ),
      { maxInboundStreams: 1 },
    )
    await libp2p.handle(tunnelProtocol, (stream, connection) => this.#openTunnel(stream, connection), {
      maxInboundStreams: tunnelsMax,
    })
  }

  /** Whether a connection has proved a key that is still an operator's. It outlasts a rotation, which it may have requested. */
  has(connection: Connection): boolean {
    const key = this.#sessions.get(connection)
    return key !== undefined && this.#gate?.refusal({ key, hasOldToken: false }) === undefined
  }

  /** Rejects when the session is over. */
  async #runSession(stream: Stream, connection: Connection, node: string): Promise<never> {
    const { limits, logger, claimed, hasCurrentToken } = this.#init
    const gate = this.#gate
    if (gate === undefined || this.#sessions.size >= sessionsMax)
      throw new Error('no session is possible now')
    claimed(connection)
    const deadline = setTimeout(
      () => connection.abort(new Error('no proof')),
      limits.admissionTimeoutMs,
    ).unref()
    const frames = shortFrames(stream)
    const challenge = {
      node,
      client: connection.remotePeer.toString(),
      nonce: Uint8Array.from(randomBytes(32)),
    }
    await frames.write(challenge.nonce)
    const proof = decodeStrict(proofCodec, await frames.read())
    const refusal = gate.isGenuine(challenge, proof)
      ? gate.refusal({ key: proof.signer, hasOldToken: !hasCurrentToken(connection) })
      : 'NotAnOperator'
    if (refusal !== undefined) {
      await frames.write((refusal === 'TokenRotated' ? 'old-token' : 'refused') satisfies SessionVerdict)
      // The client hangs up when it has read this.
      await frames.read()
      throw new Error('not an operator')
    }
    clearTimeout(deadline)
    const who = `operator key ${proof.signer.slice(0, 12)}`
    const from = multiaddrHost(connection.remoteAddr.toString())
    logger.info(
      { reason: 'OperatorConnected' },
      `${who} connected ${from ? `from ${from}` : 'through a relay'}`,
    )
    this.#sessions.set(connection, proof.signer)
    const silence = setTimeout(() => connection.abort(new Error('it is silent')), limits.relaySilenceMs)
    const keyCheck = setInterval(
      () => this.has(connection) || connection.abort(new Error('its key was removed')),
      keyCheckMs,
    )
    try {
      await frames.write((gate.hasPlan() ? 'welcome' : 'no-plan') satisfies SessionVerdict)
      for (;;) {
        await frames.write(await frames.read())
        silence.refresh()
      }
    } finally {
      clearTimeout(silence)
      clearInterval(keyCheck)
      this.#sessions.delete(connection)
      logger.info({ reason: 'OperatorDisconnected' }, `${who} disconnected`)
    }
  }

  /** libp2p resets the stream if this rejects. */
  async #openTunnel(stream: Stream, connection: Connection): Promise<void> {
    if (this.#gate === undefined || !this.has(connection)) throw new Error('not an operator')
    const frames = shortFrames(stream)
    const name = (await frames.read(AbortSignal.timeout(this.#init.limits.admissionTimeoutMs))).toString()
    const target = tunnelTargets.find((each) => each === name)
    let socket: Duplex | undefined
    try {
      if (target === undefined) throw new Error('no such target')
      socket = await this.#gate.open(target)
      await frames.write('')
      splice(duplexOf(frames.unwrap()), socket)
    } catch (error) {
      socket?.destroy()
      await frames.write(reasonOf(error).slice(0, 200))
      await stream.close()
    }
  }
}
