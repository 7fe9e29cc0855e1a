import type { Components, Logger } from '../components/index.ts'
import type { Effect, LocalAnswer } from '../core/effect.ts'
import type { Input, LocalRequest } from '../core/input.ts'
import { withUnreached } from '../core/model/paths.ts'
import type { ClusterNode, NodeView } from '../core/node.ts'
import type { MachineSystem, Store } from '../core/ports.ts'
import { errorText, hasCode, MusterError } from '../errors/index.ts'
import { type K3sSteps, LocalK3s } from './local-k3s.ts'
import { overlayIntervalMs, persistRetryMs, EventLoop } from './event-loop.ts'
import type { Controller } from './runtime/controller.ts'
import { unreachedIn } from './unreached.ts'

/** A smaller difference is clock drift, not a step. */
const clockStepSeconds = 10

/** The reason in the answer to a request that was accepted, but could not be written to disk. */
export const unsaved = 'Unsaved'

function cannotWrite(failure: string): LocalAnswer {
  const message = `this node cannot write its state and accepts no requests until it can: ${failure}`
  return { accepted: false, reason: 'CannotWrite', message }
}

export interface AgentComponents extends Pick<
  Components,
  'time' | 'identity' | 'network' | 'subnetwork' | 'overlay'
> {
  readonly logger: Logger
  readonly node: ClusterNode
  readonly store: Pick<Store, 'persist'>
}

/**
 * The agent's loop: takes queued inputs, hands them to the core, and applies the effects in order. Event handlers only
 * queue inputs. Nothing is sent before the state that it depends on is on disk.
 *
 * ```
 *   network, overlay, k3s, API, time ─▶ queue ─▶ node.handle ─▶ drain ─▶ persist ─▶ send ─▶ apply ─┐
 *                                         ▲                                                        │
 *                                         └──────────────────── results ◀──────────────────────────┘
 * ```
 */
export class Agent {
  readonly #components: AgentComponents
  readonly #eventLoop: EventLoop
  #machine!: { readonly k3s: LocalK3s; readonly distribution: K3sSteps; readonly system: MachineSystem }
  /** Requests that wait for the next turn. */
  readonly #requests: {
    readonly request: LocalRequest
    readonly isWanted: () => boolean
    readonly resolve: (answer: LocalAnswer) => void
  }[] = []
  readonly #answers = new Map<number, (answer: LocalAnswer) => void>()
  readonly #watchers = new Set<() => void>()
  /** Those of the current turn. */
  #effects: readonly Effect[] = []
  #nextRequestId = 1
  #waiting: AbortController | undefined
  #stopping = false
  #loop: Promise<void> | undefined
  readonly #failure = Promise.withResolvers<unknown>()
  #storeFailure: string | undefined
  /** Whether the last optional write found the disk full. */
  #isDiskFull = false
  #failedWrites = 0
  /** When the write that the core waits for began. */
  #writingSince: number | undefined
  /** Unix time in seconds at monotonic instant 0, by the machine's wall clock. */
  #clockOrigin: number | undefined

  constructor(components: AgentComponents) {
    this.#components = components
    this.#eventLoop = new EventLoop(components.node)
  }

  /** Starts the loop and the network. Returns the controllers that feed it with what they observe. */
  async start(distribution: K3sSteps, system: MachineSystem): Promise<readonly Controller[]> {
    const onInput = (): void => this.#wake()
    const k3s = new LocalK3s({ ...this.#components, distribution, eventLoop: this.#eventLoop, onInput })
    this.#machine = { k3s, distribution, system }
    this.watch(() => k3s.follow(this.#components.node.glance().chain.newest?.plan.header))
    // Subscribe first: the first turn may already request something.
    system.watch((report) => this.push({ kind: 'system-reported', report }))
    // After an error, only the state on disk can be trusted: the loop stays off until the agent is started again.
    this.#loop = this.#run().catch((error: unknown) => {
      this.#stopping = true
      this.#failure.resolve(error)
    })
    await this.#components.network.start((event) => {
      if (this.#components.subnetwork?.isOfScout(event) === true) return
      // The queue is not drained while the disk is unwritable, so drop messages. Peers resend them.
      if (event.kind === 'message' && this.#storeFailure !== undefined) return
      if (event.kind === 'machine-changed') this.#components.overlay.linksChanged()
      this.push(event)
    })
    const reconcile = (): void => this.#observeOverlay()
    return [k3s, { name: 'overlay', everyMs: overlayIntervalMs, pausesFirst: true, reconcile }]
  }

  /** Notifies the other nodes that the agent is stopping, and drains the queue. The overlay and k3s keep running. */
  async stop(): Promise<void> {
    this.push({ kind: 'stopping' })
    this.#stopping = true
    await this.#loop
    await this.#components.network.stop()
    await this.#components.overlay.stop()
  }

  /** Queues an input for the core. */
  push(input: Input): void {
    this.#eventLoop.push(input)
    this.#wake()
  }

  /** Publishes the live peers to which this node gets no link, so that every node's status names the pair. */
  showUnreached(): void {
    const view = this.view()
    const peers = unreachedIn(view)
    if (
      withUnreached({}, peers)['unreached'] !== view.own.specKeys['unreached'] &&
      this.storeFailure === undefined
    )
      this.push({ kind: 'unreached', peers })
  }

  /** The current state of the node. Its time advances even while the core is blocked on an unwritable disk. */
  view(): NodeView {
    return { ...this.#components.node.view(), now: this.#components.time.now() }
  }

  /** What the last probe of the state directory has found, while the core had nothing to write. */
  probeFailure: string | undefined

  /** Why the state directory cannot be written; undefined if it can. */
  get storeFailure(): string | undefined {
    return this.#storeFailure
  }

  /** For how long the core has been waiting for a write. It learns nothing meanwhile. */
  get blockedMs(): number {
    return this.#writingSince === undefined ? 0 : this.#components.time.now() - this.#writingSince
  }

  /** Resolves with the error that ended the loop: this process must then end. Without such an error, never resolves. */
  get failure(): Promise<unknown> {
    return this.#failure.promise
  }

  /** Grows with each turn of the loop and each failed write, which shows a watchdog that the loop is alive. */
  get heartbeats(): number {
    return this.#eventLoop.count + this.#failedWrites
  }

  /**
   * Hands a request to the core and resolves with its answer. If `isWanted` returns false when its turn comes, the
   * request is dropped and the promise never resolves: a caller that has given up assumes that nothing happened.
   */
  request(request: LocalRequest, isWanted: () => boolean = () => true): Promise<LocalAnswer> {
    if (this.#storeFailure !== undefined) return Promise.resolve(cannotWrite(this.#storeFailure))
    return new Promise((resolve) => {
      this.#requests.push({ request, isWanted, resolve })
      this.#wake()
    })
  }

  /**
   * Calls `onTurn` after each turn of the loop, and when writes start to fail. Returns a function that unsubscribes.
   */
  watch(onTurn: () => void): () => void {
    this.#watchers.add(onTurn)
    return () => this.#watchers.delete(onTurn)
  }

  async #run(): Promise<void> {
    await this.#applyEffects(this.#eventLoop.begin())
    for (;;) {
      await this.#waitForWork()
      this.#takeRequests()
      await this.#applyEffects(this.#eventLoop.take(this.#components.time.now()))
      this.#notifyWatchers()
      if (this.#stopping && this.#eventLoop.idle) return
    }
  }

  #takeRequests(): void {
    for (const { request, isWanted, resolve } of this.#requests.splice(0)) {
      if (!isWanted()) continue
      const requestId = this.#nextRequestId++
      this.#answers.set(requestId, resolve)
      this.#eventLoop.push({ kind: 'request', requestId, request })
    }
  }

  #notifyWatchers(): void {
    for (const watcher of this.#watchers) watcher()
  }

  async #waitForWork(): Promise<void> {
    if (!this.#eventLoop.idle || this.#requests.length > 0 || this.#stopping) return
    const waitMs = Math.max(0, this.#eventLoop.nextDeadline() - this.#components.time.now())
    this.#waiting = new AbortController()
    await this.#components.time.sleep(Math.min(waitMs, 1_000), this.#waiting.signal)
    this.#waiting = undefined
  }

  #wake(): void {
    this.#waiting?.abort('input')
  }

  async #applyEffects(effects: readonly Effect[]): Promise<void> {
    this.#effects = effects
    for (const effect of effects) await this.#applyEffect(effect)
  }

  /** No caller waits for the disk. A request that the core has already accepted takes effect once the write succeeds. */
  #answerAll(failure: string): void {
    for (const { resolve } of this.#requests.splice(0)) resolve(cannotWrite(failure))
    for (const effect of this.#effects) {
      if (effect.kind !== 'answer') continue
      const { requestId, answer } = effect
      this.#answers.get(requestId)?.(
        answer.accepted ? { ...answer, reason: unsaved, message: failure } : answer,
      )
    }
  }

  async #applyEffect(effect: Effect): Promise<void> {
    const { network, overlay, logger } = this.#components
    switch (effect.kind) {
      case 'persist':
        return this.#persist(effect)
      case 'send':
        return network.send(effect.to, effect.message)
      case 'keep-peers':
        return network.keepPeers(effect.peers)
      case 'cut-off':
        logger.warn({ reason: effect.code, peer: effect.peer }, effect.detail)
        return network.cutOff(effect.peer, effect.code, effect.detail)
      case 'door':
        return network.setDoor(effect.door)
      case 'secrets':
        return network.setSecrets(effect.secrets.map((secret) => Buffer.from(secret, 'hex')))
      case 'pace':
        return network.setPace(effect.pace)
      case 'overlay':
        return void overlay
          .apply(effect.intent)
          .then(() => this.#observeOverlay())
          .catch((error: unknown) => logger.error({ reason: 'EffectFailed' }, errorText(error)))
      case 'k3s':
        return void this.#machine.k3s.runStep(effect.step)
      case 'system':
        return this.#machine.system.want(effect.intent)
      case 'identity':
        return this.#endQuarantine(effect)
      case 'answer':
        this.#answers.get(effect.requestId)?.(effect.answer)
        this.#answers.delete(effect.requestId)
        return
      case 'event':
        return logger[effect.level]({ reason: effect.reason }, effect.message)
    }
  }

  #persist({ writes, optional }: Extract<Effect, { kind: 'persist' }>): Promise<void> {
    const write = (): Promise<void> => this.#components.store.persist(writes)
    this.#writingSince = this.#components.time.now()
    const writing = optional === true ? this.#writeUnlessFull(write) : this.#writeWithRetry(write)
    return writing.finally(() => (this.#writingSince = undefined))
  }

  /**
   * Performs an optional write, skipping it if the disk is full: that must not take a healthy node offline. Any other
   * failure blocks like a required write, so that a node with a failing disk goes silent and is replaced.
   */
  async #writeUnlessFull(write: () => Promise<void>): Promise<void> {
    try {
      await write()
      this.#isDiskFull = false
    } catch (error) {
      if (!hasCode(error, 'ERR_STATE_FULL')) return this.#writeWithRetry(write)
      if (!this.#isDiskFull) this.#components.logger.error({ reason: 'StateNotWritable' }, errorText(error))
      this.#isDiskFull = true
    }
  }

  async #endQuarantine({ verdict, reason }: Extract<Effect, { kind: 'identity' }>): Promise<void> {
    const { identity, logger } = this.#components
    if (verdict === 'keep') {
      await this.#writeWithRetry(() => identity.keep())
      logger.info({ reason: 'IdentityKept' }, reason)
      return this.push({ kind: 'identity-kept' })
    }
    // k3s has a copy of another machine's etcd data: it must not run, whatever its identity.
    const stopped = await this.#machine.distribution.run({ kind: 'stop' })
    if (stopped.kind === 'failed') logger.error({ reason: 'K3sStepFailed' }, stopped.detail)
    await this.#writeWithRetry(() => identity.abandon())
    throw new MusterError('ERR_IDENTITY_CLONED', { detail: reason })
  }

  /**
   * Retries a write until it succeeds or the agent stops: a voter that cannot write must not send anything. Throws
   * ERR_STATE_UNSURE if the disk's contents are unknown, because any guess could make this node forget a vote.
   */
  async #writeWithRetry(write: () => Promise<void>): Promise<void> {
    const { logger } = this.#components
    for (;;) {
      try {
        await write()
        this.#storeFailure = undefined
        return
      } catch (error) {
        if (hasCode(error, 'ERR_STATE_UNSURE')) throw error
        const isNew = this.#storeFailure === undefined
        this.#storeFailure = errorText(error)
        if (isNew) {
          logger.error({ reason: 'StateNotWritable' }, this.#storeFailure)
          this.#answerAll(this.#storeFailure)
          this.#notifyWatchers()
        }
        this.#failedWrites += 1
        if (this.#stopping) throw error
        await this.#components.time.sleep(persistRetryMs)
      }
    }
  }

  /** Notifies the core when the wall clock is stepped, because expiry dates and schedules depend on it. */
  #observeClock(): void {
    const seconds = this.#components.time.wallMs() / 1_000
    const startedAt = seconds - this.#components.time.now() / 1_000
    if (this.#clockOrigin !== undefined && Math.abs(startedAt - this.#clockOrigin) < clockStepSeconds) return
    if (this.#clockOrigin !== undefined) this.push({ kind: 'clock', seconds })
    this.#clockOrigin = startedAt
  }

  #observeOverlay(): void {
    this.#observeClock()
    this.push({ kind: 'overlay-observed', state: this.#components.overlay.state() })
  }
}
