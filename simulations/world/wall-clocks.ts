import { TimeAgreement } from '../../src/agent/features/clock/agreement.ts'
import { DateRestarts } from '../../src/agent/features/clock/date-restarts.ts'
import type { RememberedTime } from '../../src/agent/features/clock/own-clock.ts'
import { askedBy, peersIn, roundOf } from '../../src/agent/features/clock/survey.ts'
import type { K3sObservation, K3sStep } from '../../src/core/k3s/types.ts'
import type { Plan } from '../plan/plan.ts'
import { dateAt } from './dates.ts'
import { K3sDates } from './k3s-dates.ts'
import type { Machine } from './machine.ts'
import type { Watcher } from './watcher.ts'
import type { Surroundings } from './surroundings.ts'

const tickMs = 1_000
/** How long NTP takes after a boot. */
const ntpMs = 10_000
const builtAtMs = 1_000 * dateAt(0) - 100 * 24 * 3_600_000

/** The clocks of one machine, each as the time that it would have shown when the run began. */
interface Clocks {
  systemMs: number
  /** Undefined without a battery. */
  hardwareMs: number | undefined
  isSynchronised: boolean
  remembered: RememberedTime | undefined
}

/** The production code of a running agent. */
interface Agent {
  readonly agreement: TimeAgreement
  readonly restarts: DateRestarts
}

/** The wall clocks of a site, and the agents that agree on the time and restart k3s for it. */
export class WallClocks {
  readonly dates: K3sDates
  readonly #world: Surroundings
  readonly #clocks: readonly Clocks[]
  readonly #agents = new Map<Machine, Agent>()
  /** By machine: when its agent last wanted a restart for the date. */
  readonly #dueAt = new Map<number, number>()
  #trueMs = 1_000 * dateAt(0)
  /** How often an agent has set its clock. */
  steps = 0

  constructor(world: Surroundings, { machines, steps, absence }: NonNullable<Plan['clocks']>) {
    this.#world = world
    this.dates = new K3sDates(world, (index) => this.wallMs(index))
    this.#clocks = machines.map(({ hasBattery, errorSeconds }) => ({
      systemMs: 0,
      hardwareMs: hasBattery ? this.#trueMs + 1_000 * errorSeconds : undefined,
      isSynchronised: false,
      remembered: undefined,
    }))
    for (const { at, node, errorSeconds, byNtp } of steps)
      world.timeline.at(at, () => this.#set(node, this.#trueMs + 1_000 * errorSeconds, byNtp))
    if (absence !== undefined) world.timeline.at(absence.at, () => this.#pass(1_000 * absence.seconds))
  }

  wallMs(index: number): number {
    return this.#clocks[index]!.systemMs + this.#world.timeline.now
  }

  /** Whether a restart for the date has been due on this machine since then. */
  wasRestartDue(index: number, since: number): boolean {
    return (this.#dueAt.get(index) ?? -1) >= since
  }

  /** Whether this is a worker, and the only machine with NTP. It follows nobody, and nobody follows it. */
  standsAlone({ index, id, core }: Machine): boolean {
    const isOnly = this.#clocks.every(({ isSynchronised }, other) => isSynchronised === (other === index))
    return isOnly && core?.glance().chain.newest?.plan.header.voters.includes(id ?? '') === false
  }

  get watcher(): Watcher {
    return {
      booting: (machine) => this.#boot(machine),
      stopping: (machine) => this.#agents.delete(machine),
      k3s: ({ machine, what }) => what === 'running' && this.dates.issue(machine),
    }
  }

  /** Calls `then` when the wait for the time is over, unless the agent ends first. The step is outdated by a new plan. */
  beforeK3s(
    machine: Machine,
    step: Extract<K3sStep, { kind: 'start' }>,
    then: (isOutdated: boolean) => void,
  ): void {
    const agent = this.#agents.get(machine)!
    const { agreement, restarts } = agent
    const planHash = (): string | undefined => machine.core?.glance().chain.hash
    const decidedUnder = planHash()
    if (agreement.announceK3s()) this.#compare(machine, agreement)
    const attempt = (): void => {
      if (this.#agents.get(machine) !== agent) return
      if (agreement.holdsK3s) return this.#world.timeline.after(tickMs / 10, attempt)
      const isOutdated = planHash() !== decidedUnder
      if (!isOutdated) restarts.started(step.restart && restarts.invalid.length > 0)
      then(isOutdated)
    }
    attempt()
  }

  /** What the core learns of a k3s that needs valid certificates. */
  observe(machine: Machine, seen: K3sObservation): K3sObservation {
    const { restarts } = this.#agents.get(machine)!
    const observation = this.dates.works(machine.index) ? seen : { ...seen, ready: false, apiAnswers: false }
    restarts.found(this.dates.inspect(machine.index), observation)
    const judged = restarts.judge(observation)
    if (judged !== observation) this.#dueAt.set(machine.index, this.#world.timeline.now)
    return judged
  }

  #boot(machine: Machine): void {
    const { timeline } = this.#world
    const clocks = this.#clocks[machine.index]!
    if (!machine.hasPower) {
      if (clocks.isSynchronised) timeline.after(ntpMs, () => this.#set(machine.index, this.#trueMs, true))
      Object.assign(clocks, { systemMs: clocks.hardwareMs ?? -timeline.now, isSynchronised: false })
      this.dates.poweredOn(machine.index)
    }
    const wallMs = (): number => this.wallMs(machine.index)
    const now = (): number => timeline.now
    const agreement = new TimeAgreement({
      wall: {
        builtAtMs,
        nowMs: wallMs,
        isSynchronised: () => clocks.isSynchronised,
        isBatteryBacked: () => clocks.hardwareMs === clocks.systemMs,
      },
      remembered: clocks.remembered,
      remember: (time) => (clocks.remembered = time),
      maySet: true,
      peers: () => peersIn(machine.core?.glance().chain.newest?.plan, machine.id ?? ''),
      now,
    })
    const agent = { agreement, restarts: new DateRestarts({ clock: agreement, wallMs, now }) }
    this.#agents.set(machine, agent)
    const tick = (): void => {
      if (this.#agents.get(machine) !== agent) return
      this.#compare(machine, agreement)
      timeline.after(tickMs, tick)
    }
    timeline.after(tickMs, tick)
  }

  #compare({ index }: Machine, agreement: TimeAgreement): void {
    const { machines, network, timeline } = this.#world
    const peers = agreement.beginRound()
    if (peers === undefined) return
    const near = network.linksOf(index).filter((other) => network.reaches(index, other))
    const answers = askedBy(peers, agreement.report()).map((id) => {
      const other = machines.find((one) => one.id === id && near.includes(one.index))
      return { id, answer: other && this.#agents.get(other)?.agreement.report(), at: timeline.now }
    })
    const step = agreement.endRound(roundOf(peers, answers, agreement.report(), timeline.now))
    if (step === undefined) return
    this.#clocks[index]!.systemMs -= step.offsetMs
    this.steps += 1
    agreement.stepped(step)
  }

  /** Only NTP writes the hardware clock, and it undoes what a person sets. */
  #set(index: number, systemMs: number, byNtp: boolean): void {
    const clocks = this.#clocks[index]
    if (clocks === undefined || clocks.isSynchronised) return
    Object.assign(clocks, { systemMs, isSynchronised: byNtp })
    if (byNtp && clocks.hardwareMs !== undefined) clocks.hardwareMs = systemMs
  }

  #pass(ms: number): void {
    this.#trueMs += ms
    for (const clocks of this.#clocks) {
      clocks.systemMs += ms
      if (clocks.hardwareMs !== undefined) clocks.hardwareMs += ms
    }
  }
}
