import { join } from 'node:path'
import { holdAnnotation, type RolloutObject } from '../../../components/kubernetes.ts'
import { membersById } from '../../../core/model/member.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import { type Rollout, rolloutOf, shownRelease, shownSystem } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { pollersOf } from '../../../core/planner/channel.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { type Asked, type Choice, choiceOf, type Finding, isRecreated } from './choice.ts'

/** Even without a rollout: a hold must be known before the API goes down. */
const idleMs = 60_000
/** The nodes that wait for their reboot together ask about twice a second. */
const perNodeMs = 500
/** What a node knew before it was off may be outdated, so it gives its k3s this long to start. */
const startMs = 300_000
/** After so long without an answer, another node polls. */
const unreadMs = 30_000
const noteLengthMax = 120

type RolloutWatchInit = Uses<'kubernetes' | 'glance' | 'time' | 'root' | 'config'>

interface Remembered {
  /** The annotation of this node. */
  readonly hold?: string | undefined
  readonly asked?: Asked | undefined
}

/** What Kubernetes asks of this node. The last answer stays in force while the API is unreachable, also after a reboot. */
export class RolloutWatch implements Controller {
  readonly name = 'rollout-holds'
  readonly everyMs = 3_000
  readonly pausesFirst = true
  readonly #init: RolloutWatchInit
  readonly #cache: JsonCache<Remembered>
  #known: Remembered = {}
  #readAt = Number.NEGATIVE_INFINITY
  readonly #startedAt: number
  #hasAnswer = false
  #failsSince: number | undefined
  #reading: Promise<unknown> = Promise.resolve()
  #onChange = (): void => undefined

  private constructor(init: RolloutWatchInit) {
    this.#init = init
    this.#startedAt = init.time.now()
    this.#cache = new JsonCache(join(init.root, init.config.stateDirectory, 'holds.json'))
  }

  static async open(init: RolloutWatchInit): Promise<RolloutWatch> {
    const watch = new RolloutWatch(init)
    if (init.config.k3s.enabled) watch.#known = (await watch.#cache.load()) ?? {}
    return watch
  }

  /** Undefined unless the rollout is delegated. */
  get asked(): Asked | undefined {
    return this.#rollout.channel?.isDelegated ? this.#known.asked : undefined
  }

  /** Whether this node is to poll the registry for the object, and keeps failing to read that. */
  get isCutOff(): boolean {
    const { config, time } = this.#init
    const isFailing = time.now() - (this.#failsSince ?? Number.POSITIVE_INFINITY) >= unreadMs
    return (isFailing || !config.k3s.enabled) && this.#isPoller
  }

  /** The listener is called whenever `hold` may have changed. */
  onChange(listener: () => void): void {
    this.#onChange = listener
  }

  choice(): Choice | Finding | undefined {
    return this.asked && choiceOf(this.asked, this.#rollout.channel!)
  }

  /** What keeps this node from rebooting, in the words that follow "held by". */
  hold(): string | undefined {
    const { serial, ignoresHoldsIn, channel } = this.#rollout
    const { hold } = this.#known
    const { config, time } = this.#init
    if (ignoresHoldsIn === serial || !config.k3s.enabled) return undefined
    if (hold !== undefined)
      return `the annotation ${holdAnnotation}${['', 'true'].includes(hold) ? '' : ` (${hold})`}`
    if (this.asked?.spec.suspend === true) return 'spec.suspend of the Rollout object'
    if (!channel?.isDelegated) return undefined
    const isStarting = !this.#hasAnswer && time.now() - this.#startedAt < startMs
    if (!isStarting && !this.#isWithdrawn()) return undefined
    const isUnread = !this.#hasAnswer || this.#failsSince !== undefined
    return `the Rollout object, which ${isUnread ? 'this node has yet to read' : 'does not name this image'}`
  }

  async reconcile(): Promise<void> {
    const { glance, time } = this.#init
    const { chain, membership } = glance()
    const body = chain.newest?.plan.body
    if (body === undefined) return
    const { serial } = rolloutOf(body)
    const own = membersById(membership).get(membership.self)?.record
    const isWaiting = ['getting', 'ready', 'resting'].includes(
      (own && shownRelease(own, serial)?.state) ?? '',
    )
    const intervalMs = isWaiting ? Math.min(idleMs, perNodeMs * body.assignments.length) : idleMs
    if (time.now() - this.#readAt >= intervalMs) await this.refresh()
    else if (this.#isPoller) await this.readObject({ mayLag: true })
    this.#onChange()
  }

  async refresh(): Promise<void> {
    const { glance, kubernetes, time, config } = this.#init
    const { chain, membership } = glance()
    const name = chain.newest && assignmentOf(chain.newest.plan.body, membership.self)?.name
    if (name === undefined || !config.k3s.enabled) return
    this.#readAt = time.now()
    await this.#inTurn(async () => {
      const value = await kubernetes.rollouts.holdOf(name)
      if (value !== undefined) await this.#remember({ hold: noteOf(value) })
      if (!this.#rollout.channel?.isDelegated) await this.#remember({ asked: undefined })
    })
    if (this.#rollout.channel?.isDelegated) await this.readObject()
  }

  /** Deleting the object must not start what its spec has stopped, so an object without a spec leaves the last one in force. */
  readObject({ mayLag = false }: { readonly mayLag?: boolean } = {}): Promise<
    RolloutObject | null | undefined
  > {
    return this.#inTurn(async () => {
      const object = await this.#init.kubernetes.rollouts.read(mayLag)
      this.#failsSince = object === undefined ? (this.#failsSince ?? this.#init.time.now()) : undefined
      if (!object || !this.#rollout.channel?.isDelegated) return object
      this.#hasAnswer = true
      const before = this.#known.asked
      const spec = isRecreated(object) ? (object.status?.lastSpec ?? before?.spec) : (object.spec ?? {})
      if (spec === undefined) return object
      const resolved = [object.status?.resolved, before?.resolved].find(
        (one) => one && one.image === spec.image,
      )
      await this.#remember({ asked: { spec, resolved } })
      return object
    })
  }

  get #isPoller(): boolean {
    if (!this.#rollout.channel?.isDelegated) return false
    const { chain, membership } = this.#init.glance()
    return pollersOf(chain.newest!.plan.body, membership).some(({ nodeId }) => nodeId === membership.self)
  }

  get #rollout(): Rollout {
    return rolloutOf(this.#init.glance().chain.newest?.plan.body ?? {})
  }

  /** An image that the object has brought boots only while the object names it, so a `git revert` stops it. */
  #isWithdrawn(): boolean {
    const { image, channel } = this.#rollout
    if (image === null || image.version === channel?.after || this.asked?.resolved?.id === image.id)
      return false
    const { membership } = this.#init.glance()
    const own = membersById(membership).get(membership.self)
    const system = own && shownSystem(own.record)
    return system !== undefined && system.version !== image.version
  }

  /** An older answer must not overtake a newer one. */
  #inTurn<Result>(read: () => Promise<Result>): Promise<Result> {
    return (this.#reading = this.#reading.then(read, read))
  }

  async #remember(change: Remembered): Promise<void> {
    const known = JSON.parse(JSON.stringify({ ...this.#known, ...change })) as Remembered
    if (sameData(known, this.#known)) return
    this.#known = known
    this.#onChange()
    await this.#cache.save(known)
  }
}

/** The note of a hold, as one short line for the node's record. Undefined if the value holds nothing. */
function noteOf(value: string | null): string | undefined {
  if (value === null || value === 'false') return undefined
  const bytes = Buffer.from(value.replaceAll(/[\p{C}\s]+/gu, ' ').trim()).subarray(0, noteLengthMax)
  return new TextDecoder().decode(bytes, { stream: true })
}
