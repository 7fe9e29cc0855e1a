import type { NodeId } from '../../src/core/model/ids.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import type { Release, RolloutSettings } from '../../src/core/model/rollout.ts'
import { rolloutOf, rolloutSettingsOf } from '../../src/core/model/rollout.ts'
import type { RolloutStatement } from '../../src/core/model/statement.ts'
import type { Timeline } from '../kernel/timeline.ts'
import type { Fault } from '../plan/plan.ts'
import type { Machine } from './machine.ts'
import type { OperatorKeys } from './operator-keys.ts'
import { reportedBy } from './reported.ts'
import type { Part, Systems } from './systems.ts'

/** How often the operator tries again, and for how long. */
const againMs = 2_000
const insistsMs = 60_000
/** Numbers of the requests begin here. */
const firstRequest = 3_000_000

type RollOut = Extract<Fault, { readonly kind: 'roll-out' }>

/** The operator, as far as it rolls out images and configurations. It orders what the command would, from what one machine shows. */
export class Releaser {
  readonly #keys: OperatorKeys
  readonly #timeline: Timeline
  readonly #systems: Systems
  /** The orders that were given, by the number of their request. */
  readonly #given: RolloutStatement[] = []
  /** Orders that a machine has accepted, and under which identity it did. */
  readonly accepted: { readonly order: RolloutStatement; readonly by: NodeId }[] = []
  /** Images that the site's image key has signed. */
  readonly pushed: Release[] = []

  constructor(keys: OperatorKeys, timeline: Timeline, systems: Systems) {
    this.#keys = keys
    this.#timeline = timeline
    this.#systems = systems
  }

  /** Gives an order on this machine, and repeats it until it is accepted. */
  order(machine: Machine, fault: RollOut): void {
    if (fault.how === 'push') return this.#push(machine, fault)
    if (fault.how === 'hold' || fault.how === 'unhold')
      return this.#systems.hold(machine, fault.how === 'hold')
    const until = this.#timeline.now + insistsMs
    let last: RolloutStatement | undefined
    const ask = (): void => {
      if (this.accepted.some(({ order }) => order === last)) return
      const plan = machine.core?.glance().chain.newest?.plan
      if (plan !== undefined && this.#isThere(machine, fault))
        last = this.#give(machine, plan, changeOf(fault, plan, this.#keys.image.id))
      if (this.#timeline.now < until) this.#timeline.after(againMs, ask)
    }
    ask()
  }

  /** Takes the answer of a machine. */
  answered({ id }: Machine, requestId: number, isAccepted: boolean): void {
    const order = this.#given[requestId - firstRequest]
    if (order !== undefined && id !== undefined && isAccepted) this.accepted.push({ order, by: id })
  }

  /** The machine offers whatever it finds in the channel, without the agent's checks, and pulls it once the plan names it. */
  #push(machine: Machine, fault: RollOut): void {
    const until = this.#timeline.now + insistsMs
    const image = releaseOf('image', fault.image ?? 1)
    const key = fault.isForeign === true ? this.#keys.all[1] : this.#keys.image
    const signature = key.crypto.sign('muster/release/1', image)
    if (key === this.#keys.image) this.pushed.push(image)
    const poll = (): void => {
      const rollout = machine.core?.glance().chain.newest?.plan.body.rollout
      if (rollout?.image?.id === image.id) return void this.#isThere(machine, { ...fault, how: 'image' })
      if (rollout?.channel !== undefined)
        machine.push({ kind: 'channel', report: { offer: { since: rollout.since, image, signature } } })
      if (this.#timeline.now < until) this.#timeline.after(againMs, poll)
    }
    poll()
  }

  /** A release enters the site at the machine on which it is ordered. */
  #isThere({ index }: Machine, { how: kind, image = 1, flaws = [] }: RollOut): boolean {
    if (kind !== 'image' && kind !== 'config') return true
    const { id } = releaseOf(kind, image)
    for (const { node, how } of flaws) this.#systems.spoil(id, node, how)
    return this.#systems.bring({ kind, id }, index)
  }

  #give(machine: Machine, plan: ClusterPlan, change: Partial<RolloutSettings>): RolloutStatement {
    const { networkId, epoch, clusterId, generation } = plan.header
    const { settings, binding } = reportedBy(machine, plan, 'rollout')
    const order: RolloutStatement = {
      kind: 'rollout',
      networkId,
      epoch,
      clusterId,
      serial: settings.serial + 1,
      generation,
      ...rolloutSettingsOf({ ...settings, ...change }),
      ...binding,
    }
    const requestId = firstRequest + this.#given.push(order) - 1
    const signed = this.#keys.sign(plan, order)
    machine.push({ kind: 'request', requestId, request: { kind: 'order', signed } })
    return order
  }
}

/** What the operator changes in the newest order. */
function changeOf(
  { how, at, image, workers, isChecked, follows }: RollOut,
  { body }: ClusterPlan,
  key: string,
): Partial<RolloutSettings> {
  const { failures, pace, serial, image: current } = rolloutOf(body)
  const channel =
    follows === true ? { reference: 'oci:os:stable', key, intervalSeconds: 5, after: '' } : undefined
  switch (how) {
    case 'image':
    case 'config':
      return {
        // The other kind stays, unless the rollout has failed.
        ...(failures.length > 0 ? { image: null, config: null } : {}),
        ...(how === 'image' ? { channel } : {}),
        [how]: releaseOf(how, image ?? 1),
        pace: { ...pace, workers: workers ?? 1, check: isChecked === true ? 'true' : '' },
        isPaused: false,
        without: [],
      }
    case 'pause':
      return { isPaused: true }
    case 'resume':
      return { isPaused: false, without: failures.map(({ nodeId }) => nodeId).toSorted() }
    case 'abort':
      return {
        image: null,
        config: null,
        isPaused: false,
        without: [],
        channel: undefined,
        restart: undefined,
      }
    case 'restart':
      return {
        restart: {
          at: String(at),
          imageId: current?.id ?? '',
          nodes: body.assignments.map(({ nodeId }) => nodeId),
        },
      }
    case 'delegate':
      return { channel: { reference: 'oci:os', key, intervalSeconds: 5, after: '', isDelegated: true } }
    case 'override':
      return { ignoresHoldsIn: serial + 1 }
    case 'hold':
    case 'unhold':
    case 'push':
      return {}
  }
}

/** The image or the configuration with this number. */
function releaseOf(kind: Part['kind'], number: number): Release {
  const byte = number.toString(16).padStart(2, '0')
  const id = kind === 'image' ? byte.repeat(32) : `c0${byte}`.repeat(16)
  return {
    id,
    version: `0.${number}.0`,
    pieces: id,
    bytes: kind === 'image' ? 300_000_000 : 2_000,
    k3sVersion: '',
  }
}
