import type { NodeId } from '../../src/core/model/ids.ts'
import type { Message } from '../../src/core/model/message.ts'
import { stream } from '../kernel/streams.ts'
import type { Timeline } from '../kernel/timeline.ts'
import type { Plan } from '../plan/plan.ts'
import type { AccessOperator } from './access-operator.ts'
import type { Identity } from './identity.ts'
import { makeIdentity } from './identity.ts'
import { Insider } from './insider.ts'
import type { Lie } from './insider.ts'
import { doubleVotes, Liar } from './liar.ts'
import type { Machine } from './machine.ts'
import type { SimulatedNetwork } from './network.ts'

/** Identities that a liar invents are those of machines with higher numbers. */
const inventedFrom = 1_000_000

/** What liars find in the site. */
interface Site {
  readonly plan: Plan
  readonly timeline: Timeline
  readonly machines: readonly Machine[]
  readonly accessOperator: AccessOperator
}

/** The members that lie now. */
export class Liars {
  readonly #site: Site
  readonly #liars = new Map<number, { until: number; liar: Liar }>()
  /** Machines that led a ballot and lied about its plan. */
  readonly proposers = new Set<number>()
  /** Machines that forged votes: nodes that noticed it ignore them until they restart. */
  readonly distrusted = new Set<number>()

  constructor(site: Site) {
    this.#site = site
  }

  begin(machine: Machine, self: Identity, how: Lie, forMs: number): void {
    const { plan, timeline, accessOperator } = this.#site
    const { index } = machine
    const random = stream(plan.seed, `liar/${index}`)
    const { operatorKey } = accessOperator.token
    const insider = new Insider({
      self,
      random,
      chain: () => machine.core?.glance().chain,
      passFor: (id) => (plan.admission === 'voucher' ? accessOperator.passFor(id) : {}),
      invent: (number) => makeIdentity(plan, inventedFrom + index, number),
      oldKey: accessOperator.firstKey,
      accomplices: () => this.#conspirators(),
    })
    const liar = new Liar({ self: self.id, crypto: self.crypto, random, operatorKey, insider }, how)
    if (how === 'forge' || how === 'conspire') this.distrusted.add(index)
    this.#liars.set(index, { until: timeline.now + forMs, liar })
  }

  end(index: number): void {
    this.#liars.delete(index)
  }

  /** Whether this machine lies now. */
  includes(index: number): boolean {
    return (this.#liars.get(index)?.until ?? 0) > this.#site.timeline.now
  }

  /** A message has reached this machine. */
  hear(index: number, message: Message): void {
    if (this.#liars.size > 0) this.#liars.get(index)?.liar.hear(message)
  }

  /** Sends what becomes of this message; false: the machine tells the truth. */
  send({ index, identity }: Machine, to: NodeId, message: Message, network: SimulatedNetwork): boolean {
    const liar = this.includes(index) ? this.#liars.get(index)?.liar : undefined
    // The identity lies, not the machine: after a wipe the machine has another one.
    if (liar === undefined || liar.id !== identity?.id) return false
    if (message.kind === 'propose' && doubleVotes.has(liar.how)) this.proposers.add(index)
    for (const twisted of liar.twist(to, message)) network.send(index, to, twisted, liar.how === 'newer')
    return true
  }

  #conspirators(): readonly Identity[] {
    return [...this.#liars].flatMap(([index, { liar }]) =>
      liar.how === 'conspire' && this.includes(index) ? (this.#site.machines[index]?.identity ?? []) : [],
    )
  }
}
