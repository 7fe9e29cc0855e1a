import type { OperationItem } from '../../../api/site-resources.ts'
import type { LocalAnswer } from '../../../core/effect.ts'
import { mayLeave } from '../../../core/node/departure.ts'
import type { NodeView } from '../../../core/node.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import type { KubeNodes } from '../../../core/ports.ts'
import type { Agent } from '../../agent.ts'
import type { OperationBoard } from '../../operations/board.ts'
import { unsaved } from '../../agent.ts'
import type { Uses } from '../../runtime/feature.ts'
import { Drain } from './drain.ts'
import type { VolumesFeature } from '../volumes/index.ts'
import { Evacuation } from './evacuation.ts'

/** The caller of `restart` repeats the call. If it stops for this long, the reboot counts as cancelled. */
const restartHoldMs = 120_000

export interface OwnNodeInit extends Uses<'logger' | 'now'> {
  readonly nodes: KubeNodes
  readonly agent: Pick<Agent, 'request' | 'view'> & Partial<Pick<Agent, 'storeFailure'>>
  readonly evacuate?: VolumesFeature['evacuate'] | undefined
  readonly board?: OperationBoard | undefined
}

/** What a drain waits for, or how it ended. */
export interface DrainProgress {
  readonly isOver: boolean
  readonly message: string
}

/**
 * Drains this node before it leaves or reboots, and uncordons it when it is back or the operation is cancelled. The
 * only state that outlives the agent is an annotation on the Node object.
 *
 * ```
 *   schedulable ── leave ───▶ drained ──▶ leaves ──▶ a server deletes its Node (reconciler.ts)
 *       ▲  └────── reboot ──▶ drained ──▶ reboots ──┐
 *       └───── cancelled, refused, or ready again ◀─┘
 * ```
 */
export class OwnNode {
  readonly #init: OwnNodeInit
  #drain: Drain | undefined
  #evacuation: Evacuation | undefined
  #purpose: 'leaving' | 'restart' = 'restart'
  #askedAt = 0
  #limitMs = 0
  /** The only claims that may stay behind. Undefined: any may. */
  #mayStrand: readonly string[] | undefined
  /** Why it has stayed, until the caller has heard that. */
  #refusal: string | undefined
  /** Set until no other operation holds up the drain. */
  #waiting: { readonly since: number; message?: string } | undefined
  #stranded: readonly string[] | undefined
  /** The node may still be cordoned, by this agent or by one before it. */
  #mayBeCordoned = true

  constructor(init: OwnNodeInit) {
    this.#init = init
  }

  /** The drain in progress, for the status. */
  get drain(): Pick<Drain, 'message' | 'startedAt'> | undefined {
    return this.#drain && (!this.#drain.isOver || this.#evacuation)
      ? { startedAt: this.#drain.startedAt, message: this.#message() }
      : undefined
  }

  get operations(): readonly OperationItem[] {
    if (!this.#isLeaving()) return []
    const name = nameIfReady(this.#init.agent.view())
    return [
      {
        kind: 'leave',
        title: `the departure of ${name ?? 'this node'}`,
        phase: this.#waiting ? 'waiting' : 'draining',
        nodes: name ? [name] : [],
        namespaces: [],
        message: this.#message(),
      },
    ]
  }

  /** Once the node has left: a warning for each volume that stayed. Undefined if this agent has not checked. */
  get stranded(): readonly string[] | undefined {
    return this.#stranded
  }

  get isMoving(): boolean {
    return this.#evacuation?.phase === 'busy'
  }

  /** Drains the node, then leaves the cluster. The caller repeats the call for as long as the answer is `Draining`. */
  async leave(limitMs: number, mayStrand?: readonly string[]): Promise<LocalAnswer> {
    const refusal = this.#refusal
    this.#refusal = undefined
    if (refusal && mayStrand) return { accepted: false, reason: 'VolumesStranded', message: refusal }
    this.#mayStrand = mayStrand
    const { agent } = this.#init
    const view = agent.view()
    const { storeFailure } = agent
    if (view.own.left && storeFailure !== undefined)
      return { accepted: true, reason: unsaved, message: storeFailure }
    if (view.own.left) return agent.request({ kind: 'leave', cancel: false })
    const verdict = mayLeave(view.self, view.chain.newest?.plan, view.membership)
    if (
      !verdict.accepted ||
      storeFailure !== undefined ||
      !(this.#isLeaving() || this.#beginLeaving(limitMs))
    ) {
      this.stay()
      return agent.request({ kind: 'leave', cancel: false })
    }
    return { accepted: true, reason: 'Draining', message: this.#message() }
  }

  /** Drains the node for a reboot. The caller repeats the call until it reboots. */
  restart(limitMs: number, { hasWaited = false }: { readonly hasWaited?: boolean } = {}): DrainProgress {
    this.#askedAt = this.#init.now()
    const { own } = this.#init.agent.view()
    const nothing = { isOver: true, message: 'k3s is not ready on this node, so there is nothing to drain.' }
    if (this.#evacuation) return { isOver: false, message: this.#message() }
    if (this.#drain === undefined) this.#waiting = hasWaited ? undefined : { since: this.#askedAt }
    if (own.left || (this.#drain === undefined && !this.#beginDrain('restart', limitMs))) return nothing
    const { isOver, message } = this.#drain ?? nothing
    // A node that is leaving must finish leaving before it reboots.
    return { isOver: isOver && this.#purpose === 'restart', message: this.#waiting?.message ?? message }
  }

  /** Cancels the drain so that the node is uncordoned. With `purpose`, only a drain for that purpose is cancelled. */
  stay(purpose: 'leaving' | 'restart' = this.#purpose): void {
    if (purpose !== this.#purpose) return
    this.#evacuation?.cancel()
    this.#evacuation = undefined
    this.#stranded = this.#refusal = undefined
    this.#waiting = undefined
    this.#drain = undefined
  }

  /** Does what is due. Call it every few seconds, and not again before it resolves. */
  async tick(): Promise<void> {
    const [drain, evacuation] = [this.#drain, this.#evacuation]
    if (drain === undefined && evacuation === undefined) return this.#uncordon()
    if (this.#purpose === 'restart' && this.#init.now() - this.#askedAt > restartHoldMs) return this.stay()
    if (evacuation?.phase === 'busy') return
    if (evacuation?.fault !== undefined && this.#mayStrand) {
      this.stay()
      this.#refusal = evacuation.fault
      return
    }
    if (drain && this.#init.board && ((await this.#isHeldUp()) || this.#drain !== drain)) return
    // The cordon keeps the volumes of other nodes away.
    await drain?.step(evacuation?.phase === 'new' ? 'cordon' : 'drain')
    // The drain may have been cancelled in the meantime.
    if (this.#drain !== drain || this.#evacuation !== evacuation || this.#purpose !== 'leaving') return
    // The time that the volumes take does not count against the drain.
    if (evacuation?.phase === 'new' && (drain?.hasBegun || drain?.isOver))
      return evacuation.move(() => this.#beginDrain('leaving', this.#limitMs))
    if (drain?.isOver === false) return
    if (evacuation && evacuation.phase !== 'over') return evacuation.finish()
    const { logger, agent } = this.#init
    if (drain) logger.info({ reason: 'Drained' }, drain.message)
    for (const warning of evacuation?.stranded ?? []) logger.warn({ reason: 'VolumeMoveFailed' }, warning)
    this.#stranded = evacuation?.stranded
    const { accepted, message } = await agent.request({ kind: 'leave', cancel: false })
    if (!accepted) logger.warn({ reason: 'LeaveRefused' }, message)
    this.#drain = this.#evacuation = undefined
  }

  async #isHeldUp(): Promise<boolean> {
    const { board, now } = this.#init
    const waiting = this.#waiting
    if (waiting === undefined) return false
    const blocker = await board?.blockerOf(
      { kind: this.#purpose === 'leaving' ? 'leave' : 'reboot' },
      now() - waiting.since,
    )
    if (this.#waiting !== waiting) return true
    if (blocker) {
      waiting.message = `Waiting for ${blocker.title}.`
      return true
    }
    this.#waiting = undefined
    // The wait does not count against the drain.
    if (waiting.message) this.#beginDrain(this.#purpose, this.#limitMs)
    return false
  }

  #message(): string {
    if (this.#waiting?.message) return this.#waiting.message
    const { phase = 'over', message = '' } = this.#evacuation ?? {}
    return phase === 'new' || phase === 'busy' ? message : (this.#drain?.message ?? message)
  }

  #isLeaving(): boolean {
    return this.#purpose === 'leaving' && (this.#drain ?? this.#evacuation) !== undefined
  }

  /** Returns whether there is anything to do first. Without k3s, the volumes still get a last backup. */
  #beginLeaving(limitMs: number): boolean {
    this.stay()
    const volumes = this.#init.evacuate?.(limitMs, (claim) => this.#mayStrand?.includes(claim) === false)
    this.#evacuation = volumes && new Evacuation(volumes)
    this.#purpose = 'leaving'
    this.#waiting = { since: this.#init.now() }
    return this.#beginDrain('leaving', limitMs) || volumes !== undefined
  }

  /** Returns whether there is a node to drain: one whose k3s is ready. */
  #beginDrain(purpose: 'leaving' | 'restart', limitMs: number): boolean {
    const { nodes, now, agent } = this.#init
    const name = nameIfReady(agent.view())
    if (name === undefined) return false
    this.#drain = new Drain({ nodes, name, reason: purpose, limitMs, now })
    this.#purpose = purpose
    this.#limitMs = limitMs
    this.#mayBeCordoned = true
    return true
  }

  async #uncordon(): Promise<void> {
    const { nodes, agent, logger } = this.#init
    const view = agent.view()
    const name = nameIfReady(view)
    if (!this.#mayBeCordoned || view.own.left || name === undefined) return
    const node = await nodes.find(name)
    // A new drain may have started in the meantime.
    if (node === undefined || node === 'absent' || this.#drain !== undefined) return
    // The servers uncordon the nodes that they drained (reconciler.ts).
    if (node.drainedFor !== 'leaving' && node.drainedFor !== 'restart') this.#mayBeCordoned = false
    else if (await nodes.release(name)) logger.info({ reason: 'TakesPods' }, `uncordoned ${name}`)
  }
}

/** The name of this machine's node, if its k3s is ready in an active cluster. */
function nameIfReady({ self, chain, k3sObservation }: NodeView): string | undefined {
  const plan = chain.newest?.plan
  if (plan?.header.phase !== 'active' || k3sObservation?.ready !== true) return undefined
  return assignmentOf(plan.body, self)?.name
}
