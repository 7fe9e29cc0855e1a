import { persistRetryMs, EventLoop } from '../../src/agent/event-loop.ts'
import type { Effect } from '../../src/core/effect.ts'
import type { Input } from '../../src/core/input.ts'
import type { Admission } from '../../src/core/model/access.ts'
import { invariant } from '../../src/core/model/invariant.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { OverlayIntent } from '../../src/core/overlay/intent.ts'
import type { Write } from '../../src/core/ports.ts'
import { secretsAtStart } from '../../src/core/token/secrets.ts'
import type { Timeline } from '../kernel/timeline.ts'
import type { Fault } from '../plan/plan.ts'
import type { MusterVersion } from '../releases/versions.ts'
import type { Core } from './core.ts'
import type { Disk } from './disk.ts'
import type { Identity } from './identity.ts'

/** How many turns without new input a core may ask for at one moment. */
const idleTurnsMax = 32

/** A clock that drifts may reach a deadline slightly later than computed. */
const roundingMs = 0.5

/** The secret with which every simulated site is founded, in hex. */
export const firstSecret: string = '00'.repeat(32)

/** What the operator writes into the files of machines. */
export interface SiteToken {
  /** The network's secret, in hex. */
  readonly secret: string
  readonly operatorKey: string
  readonly admission: Admission
}

/** A power loss that a certain effect triggers. */
interface Trap {
  readonly effect: Extract<Fault, { kind: 'crash-at-effect' }>['effect'] | 'answer'
  readonly after: boolean
  readonly downMs: number
  count: number
}

/** What a machine needs from the world. */
export interface MachineWorld {
  readonly timeline: Timeline
  /** How long a persist takes now; undefined: the disk is full. */
  writeMs(machine: Machine): number | undefined
  /** The power goes, and comes back after `downMs`. */
  cutPower(machine: Machine, why: string, downMs: number): void
  willPersist(machine: Machine, writes: readonly Write[]): void
  /** The persist that was announced finds the disk full: it is tried again, or left out if it is optional. */
  diskFull(machine: Machine): void
  persisted(machine: Machine, writes: readonly Write[]): void
  carryOut(machine: Machine, effect: Exclude<Effect, { kind: 'persist' }>): void
  /** After every turn, when its effects are carried out. */
  settled(machine: Machine): void
  /** The core threw. */
  broke(machine: Machine, error: unknown): void
}

/** The clock of one machine: it drifts, and it may be set. */
export interface MachineClock {
  readonly rate: number
  offset: number
}

/** One machine: a disk, a clock, and while it has power the agent's loop around a core. */
export class Machine {
  readonly index: number
  readonly disk: Disk
  readonly clock: MachineClock
  /** Version of the protocol that its agent speaks. */
  version: number
  release: MusterVersion
  readonly #world: MachineWorld
  /** What the token in its configuration says. */
  token: SiteToken = { secret: firstSecret, operatorKey: '', admission: 'open' }
  /** Number of the identity that it made last; the first is 0. */
  life = 0
  boots = 0
  /** The board that its disk is in: at first the machine's own, another one after each move. */
  board: number
  /** Whether it has power. k3s runs on if only the agent has ended. */
  hasPower = false
  /** What its core has asked of the overlay. */
  overlay: OverlayIntent | undefined
  identity: Identity | undefined
  core: Core | undefined
  /** Its own time at its last turn. */
  turnedAt = 0
  #turns: EventLoop | undefined
  /** Effects of a turn are being carried out, or wait for the disk. */
  #busy = false
  /** What is being written at this moment. */
  #writing: readonly Write[] | undefined
  #pausedUntil = 0
  #wakeAt = Number.POSITIVE_INFINITY
  #spin = { at: -1, times: 0 }
  #traps: Trap[] = []

  constructor(
    index: number,
    disk: Disk,
    clock: MachineClock,
    installed: { readonly version: number; readonly release: MusterVersion },
    world: MachineWorld,
  ) {
    this.index = index
    this.board = index
    this.disk = disk
    this.clock = clock
    this.version = installed.version
    this.release = installed.release
    this.#world = world
  }

  /** Identity under which it runs; undefined while it is off. */
  get id(): NodeId | undefined {
    return this.core === undefined ? undefined : this.identity?.id
  }

  /** The secrets with which its agent starts, the present one first. */
  get secrets(): readonly string[] {
    return secretsAtStart(this.disk.document?.values.secrets, this.token.secret)
  }

  get isOn(): boolean {
    return this.core !== undefined
  }

  /** Whether its agent stands still. */
  get isPaused(): boolean {
    return this.#world.timeline.now < this.#pausedUntil
  }

  /** Turns of its agent since it was started. */
  get turns(): number {
    return this.#turns?.count ?? 0
  }

  /** Time on this machine's own clock. */
  localNow(): number {
    return this.#world.timeline.now * this.clock.rate + this.clock.offset
  }

  /** Power on with this core. */
  powerOn(identity: Identity, core: Core): void {
    this.hasPower = true
    this.identity = identity
    this.core = core
    this.#turns = new EventLoop(core)
    this.turnedAt = this.localNow()
    this.#busy = false
    this.#wakeAt = Number.POSITIVE_INFINITY
    this.#carryOut(this.#turns.begin(), 0)
  }

  /** Drops the core and all that was not persisted. `isAgentOnly`: only the agent ends, and the power stays on. */
  powerOff(isAgentOnly: boolean): void {
    this.hasPower &&= isAgentOnly
    this.core = undefined
    this.overlay = undefined
    this.#turns = undefined
    this.#writing = undefined
    this.#traps = []
    this.#pausedUntil = 0
  }

  setTrap(trap: Trap): void {
    this.#traps.push({ ...trap })
  }

  pause(until: number): void {
    this.#pausedUntil = Math.max(this.#pausedUntil, until)
    this.#wake(until)
  }

  /** Does what is due after the clock was set. */
  tick(): void {
    this.#turn()
  }

  /**
   * The power goes off: a persist that is under way leaves the old state or, if `keeps`, the new one. `torn`: it leaves
   * that in one copy only, and the other one is damaged.
   */
  cutPersist(keeps: boolean, torn: boolean): void {
    if (this.#writing === undefined) return
    if (torn) this.disk.tear(this.#writing, keeps)
    else if (keeps) this.#persist(this.#writing)
  }

  /** Ends the faults of this machine. */
  heal(): void {
    this.#traps = []
    this.#pausedUntil = 0
    this.#turn()
  }

  /** Passes an input to the core: now, or when the machine has finished its turn or its pause. */
  push(input: Input): void {
    if (this.#turns === undefined) return
    this.#turns.push(input)
    this.#turn()
  }

  /** A look at k3s begins; the returned function takes what was seen and says when to look again. */
  look(): ReturnType<EventLoop['look']> | undefined {
    const turns = this.#turns
    if (turns === undefined) return undefined
    const seen = turns.look()
    return (observation) => {
      const againMs = seen(observation)
      if (this.#turns === turns) this.#turn()
      return againMs
    }
  }

  stepDone(): void {
    this.#turns?.stepDone()
  }

  #turn(): void {
    const turns = this.#turns
    if (turns === undefined || this.#busy) return
    const { timeline } = this.#world
    if (this.isPaused) return
    const local = this.localNow()
    if (turns.idle && turns.nextDeadline() > local) {
      return this.#wake(Math.max(this.#worldTime(turns.nextDeadline()), timeline.now + roundingMs))
    }
    this.turnedAt = local
    try {
      if (turns.idle) this.#countIdle()
      this.#carryOut(turns.take(local), 0)
    } catch (error) {
      this.#world.broke(this, error)
    }
  }

  /** Fails if the core keeps asking for turns at one moment: it would keep a real processor busy forever. */
  #countIdle(): void {
    const { now } = this.#world.timeline
    this.#spin = { at: now, times: this.#spin.at === now ? this.#spin.times + 1 : 1 }
    invariant(this.#spin.times <= idleTurnsMax, 'the core asks for turns without end')
  }

  /** Carries out effects in order: a slow persist delays all that follow it. */
  #carryOut(effects: readonly Effect[], from: number): void {
    const { core } = this
    this.#busy = true
    for (let at = from; at < effects.length; at++) {
      const effect = effects[at] as Effect
      if (this.#springs(effect, false)) return
      if (effect.kind === 'persist') {
        this.#world.willPersist(this, effect.writes)
        const writeMs = this.#world.writeMs(this)
        if (writeMs === undefined) this.#world.diskFull(this)
        if (writeMs === undefined && effect.optional === true) continue
        if (writeMs === undefined || writeMs > 0) return this.#resume(effects, at, writeMs)
        this.#persist(effect.writes)
      } else {
        this.#world.carryOut(this, effect)
      }
      if (this.core !== core || this.#springs(effect, true)) return
    }
    this.#busy = false
    this.#world.settled(this)
    if (this.core === core) this.#turnAgain()
  }

  #turnAgain(): void {
    const turns = this.#turns
    if (turns === undefined) return
    if (turns.idle) this.#wake(this.#worldTime(turns.nextDeadline()))
    else this.#world.timeline.after(0, () => this.#turns === turns && this.#turn())
  }

  /** Waits for the disk, then goes on; asks a full disk again. */
  #resume(effects: readonly Effect[], at: number, writeMs: number | undefined): void {
    const { core } = this
    const effect = effects[at]
    this.#writing = writeMs !== undefined && effect?.kind === 'persist' ? effect.writes : undefined
    this.#world.timeline.after(writeMs ?? persistRetryMs, () => {
      if (this.core !== core) return
      if (writeMs === undefined) {
        const nowMs = this.#world.writeMs(this)
        if (nowMs === undefined || nowMs > 0) return this.#resume(effects, at, nowMs)
      }
      if (effect?.kind === 'persist') this.#persist(effect.writes)
      if (effect !== undefined && this.#springs(effect, true)) return
      this.#carryOut(effects, at + 1)
    })
  }

  #persist(writes: readonly Write[]): void {
    this.#writing = undefined
    this.disk.persist(writes)
    this.#world.persisted(this, writes)
  }

  #springs(effect: Effect, after: boolean): boolean {
    if (this.#traps.length === 0) return false
    const trap = this.#traps.find((one) => one.effect === effect.kind && one.after === after)
    if (trap === undefined || --trap.count > 0) return false
    this.#traps = this.#traps.filter((one) => one !== trap)
    this.#world.cutPower(this, `${after ? 'after' : 'before'} ${effect.kind}`, trap.downMs)
    return true
  }

  /** Earliest whole millisecond of the world at which this machine's clock shows `local`. */
  #worldTime(local: number): number {
    const at = Math.ceil((local - this.clock.offset) / this.clock.rate)
    return Number.isFinite(at) ? at : Number.POSITIVE_INFINITY
  }

  #wake(at: number): void {
    const { timeline } = this.#world
    const due = Math.max(at, timeline.now)
    if (due === Number.POSITIVE_INFINITY) return
    if (this.#wakeAt <= due && this.#wakeAt >= timeline.now) return
    this.#wakeAt = due
    const turns = this.#turns
    timeline.at(due, () => {
      if (this.#turns !== turns || this.#wakeAt !== due) return
      this.#wakeAt = Number.POSITIVE_INFINITY
      this.#turn()
    })
  }
}

/** Whether this can happen to the agent alone: a restart, an upgrade, a crash. */
export function isOfAgent(why: string): boolean {
  return /^(orderly|upgraded|the core threw|before |after )/.test(why)
}
