import type { NodeId } from '../../src/core/model/ids.ts'
import type { Random } from '../../src/core/model/random.ts'
import type { ReleaseState, ShownCheck, SystemIntent, SystemReport } from '../../src/core/model/rollout.ts'
import { heldBy } from '../../src/core/model/rollout.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import type { Releases } from '../../src/core/ports.ts'
import type { Timeline } from '../kernel/timeline.ts'
import type { Core } from './core.ts'
import type { Machine } from './machine.ts'

/** How often a system that has something to do goes on with it. */
const stepMs = 500
/** From the order to restart, which nobody takes back, until the power goes. */
const shutdownMs = 3_000
/** How long a machine is dark while it restarts, or hangs in an image that does not come up. */
const restartMs: readonly [number, number] = [2_000, 8_000]
const hangMs: readonly [number, number] = [10_000, 40_000]
/** How long an image takes to arrive, and a node to be drained. */
const getMs: readonly [number, number] = [500, 10_000]
const drainMs: readonly [number, number] = [0, 5_000]
/** A machine that is not as well as before for so long goes back to what it had. */
const healthMs = 60_000
/** An image proves itself by being well for so long. */
const provenMs = 4_000
/** Starts that an image has to prove itself: the power may fail meanwhile. */
const startsMax = 3
/** Pause after a check of the operator that failed. */
const checkAgainMs = 10_000
/** It passes after this many failures in a row, well before a rollout counts as stuck. */
const checkFailuresMax = 5

/** The state of two parts is the first of their states in this list. */
const statesByRank: readonly ReleaseState[] = ['refused', 'unable', 'getting', 'ready', 'done']

/** An image, a configuration, or a restart, which needs no download and no trial. */
export interface Part {
  readonly kind: 'image' | 'config' | 'restart'
  readonly id: string
}

/** What a rollout consists of. */
export function partsOf(rollout: Releases): readonly Part[] {
  return (['image', 'config', 'restart'] as const).flatMap((kind) => {
    const id = kind === 'restart' ? rollout.restart : rollout[kind]?.id
    return id === undefined ? [] : [{ kind, id }]
  })
}

/** Ids by kind; empty: none. */
type Slots = Readonly<Record<Part['kind'], string>>

function withParts(slots: Slots, parts: readonly Part[]): Slots {
  return { ...slots, ...Object.fromEntries(parts.map(({ kind, id }) => [kind, id])) }
}

/** What goes wrong with an image or a configuration on a machine. */
export type ImageViolation = 'hangs' | 'breaks k3s' | 'does not fit'

/** What a machine's disk holds of images and configurations. */
export interface SystemDisk {
  /** The one that proved itself last: the machine falls back to it. */
  readonly proven: Slots
  /** It lies complete in the free slot. */
  readonly ready: Slots
  /** It starts next, or runs, and has not proved itself yet. */
  readonly trial:
    | { readonly parts: readonly Part[]; readonly starts: number; readonly wasWell: boolean }
    | undefined
  /** Those that this machine went back from. */
  readonly refused: readonly string[]
}

const empty: Slots = { image: '', config: '', restart: '' }
const freshDisk: SystemDisk = { proven: empty, ready: empty, trial: undefined, refused: [] }

/** What a system does about its images. */
export interface SystemEvent {
  readonly machine: number
  /** `restarts`: nobody stops it any more. `falls back`: by itself, to the image of before. */
  readonly what: 'restarts' | 'goes down' | 'hangs' | 'falls back' | 'proves itself'
  readonly parts: readonly Part[]
  /** The turn by which it restarts. */
  readonly turn: number | null
}

/** What the systems need of the world. */
export interface SystemSurroundings {
  readonly timeline: Timeline
  readonly random: Random
  readonly machines: () => readonly Machine[]
  /** Whether messages pass between two machines. */
  reaches(a: number, b: number): boolean
  /** Whether k3s works on this machine. */
  isWell(machine: number): boolean
  /** The power goes, and comes back after `downMs`. */
  restart(machine: Machine, why: string, downMs: number): void
  tell(event: SystemEvent): void
}

/** What an agent's process knows of its system: all of it is lost with the process. */
interface Process {
  readonly core: Core
  intent: SystemIntent
  /** The turn that it acts on, and when its node is drained. */
  turn: number | null
  drainedAt: number
  /** The rollout into which it restarts, and nobody stops it any more. */
  restartsInto: readonly Part[] | undefined
  /** How much longer the image takes to arrive. */
  missingMs: number
  check: ShownCheck | null
  checkedAt: number
  checkFailures: number
  said: SystemReport | undefined
  isStepping: boolean
}

/**
 * The systems below the agents, as far as a roll-out changes them: a model of the port `MachineSystem`, and of images and
 * configurations that start on trial, together or alone, and fall back automatically.
 */
export class Systems {
  readonly #around: SystemSurroundings
  readonly #disks = new Map<number, SystemDisk>()
  readonly #processes = new Map<number, Process>()
  readonly #flaws = new Map<string, ImageViolation>()
  /** By machine and node. */
  readonly #fallenBack = new Set<string>()
  readonly #held = new Set<number>()

  constructor(around: SystemSurroundings) {
    this.#around = around
  }

  /** Whether this node has fallen back since a rollout last restarted it, even if its disk was wiped afterwards. */
  hasFallenBack(node: NodeId): boolean {
    return this.#around.machines().some(({ index }) => this.#fallenBack.has(`${index} ${node}`))
  }

  diskOf(machine: number): SystemDisk {
    return this.#disks.get(machine) ?? freshDisk
  }

  /** The disk holds this from now on; undefined: it was emptied, and muster installed anew. */
  replaceDisk(machine: number, disk: SystemDisk = freshDisk): void {
    this.#disks.set(machine, disk)
  }

  /** Kubernetes holds this machine's reboot, or lets it go. */
  hold(machine: Machine, isHeld: boolean): void {
    if (isHeld) this.#held.add(machine.index)
    else this.#held.delete(machine.index)
    const process = this.#processes.get(machine.index)
    if (process !== undefined && process.core === machine.core) this.want(machine, process.intent)
  }

  isHeld({ index, core, release }: Machine): boolean {
    if (!this.#held.has(index) || release !== 'current') return false
    const rollout = core?.glance().chain.newest?.plan.body.rollout
    return rollout?.ignoresHoldsIn !== rollout?.serial
  }

  /** An image that the operator brings will have this flaw on a machine. */
  spoil(image: string, machine: number, flaw: ImageViolation): void {
    this.#flaws.set(`${image} ${machine}`, flaw)
  }

  /** The operator brings an image to this machine, from where the others get it. False: it does not fit. */
  bring(part: Part, machine: number): boolean {
    const state = this.#stateOf(machine, [part])
    if (state === 'unable') return false
    if (state === 'getting') this.#store(machine, [part])
    return true
  }

  /** Whether this image can still come to the machine: it fits, was not refused, and a machine has it that is not banned. */
  canHave(machine: number, part: Part, banned: readonly string[]): boolean {
    const state = this.#stateOf(machine, [part])
    if (state !== 'getting') return state !== 'refused' && state !== 'unable'
    return this.#around
      .machines()
      .some(({ index, id = '' }) => !banned.includes(id) && this.#holds(index, part))
  }

  /** Whether the image that runs keeps k3s from working. */
  breaksK3s(machine: number): boolean {
    return this.#isFlawed(machine, this.diskOf(machine).trial?.parts ?? [], 'breaks k3s')
  }

  #isFlawed(machine: number, parts: readonly Part[], flaw: ImageViolation): boolean {
    return parts.some(({ id }) => this.#flaws.get(`${id} ${machine}`) === flaw)
  }

  /** The machine gets power. Returns for how long it hangs in an image that does not come up; 0: it starts. */
  start(machine: Machine): number {
    const { index } = machine
    const { trial } = this.diskOf(index)
    if (trial?.parts.length === 0) this.#change(index, { trial: undefined })
    if (trial === undefined || trial.parts.length === 0) return 0
    const isHanging = this.#isFlawed(index, trial.parts, 'hangs')
    if (trial.starts >= (isHanging ? 1 : startsMax)) {
      this.#fallBack(index, trial.parts)
      return 0
    }
    const starts = trial.starts + 1
    this.#change(index, { trial: { ...trial, starts } })
    if (!isHanging) {
      this.#judge(machine, starts, this.#around.timeline.now + healthMs, 0)
      return 0
    }
    this.#tell(index, 'hangs', trial.parts)
    return this.#around.random.between(...hangMs)
  }

  /** The core asks for something else. */
  want(machine: Machine, intent: SystemIntent): void {
    const { core, index } = machine
    if (core === undefined) return
    const before = this.#processes.get(index)
    const isSame =
      before !== undefined &&
      (before.restartsInto !== undefined || sameData(partsOf(before.intent), partsOf(intent)))
    const process: Process =
      before?.core === core && isSame
        ? before
        : {
            core,
            intent,
            turn: null,
            drainedAt: 0,
            restartsInto: undefined,
            missingMs: this.#around.random.between(...getMs),
            check: null,
            checkedAt: Number.NEGATIVE_INFINITY,
            checkFailures: 0,
            said: undefined,
            isStepping: before?.core === core && before.isStepping,
          }
    process.intent = intent
    this.#processes.set(index, process)
    if (process.isStepping) return
    process.isStepping = true
    this.#around.timeline.after(stepMs / 5, () => this.#step(machine, core))
  }

  #step(machine: Machine, core: Core): void {
    const process = this.#processes.get(machine.index)
    if (machine.core !== core || process?.core !== core) return
    const again = (): void => this.#around.timeline.after(stepMs, () => this.#step(machine, core))
    // The system waits together with the agent: they are one process.
    if (machine.isPaused) return again()
    const { intent, restartsInto } = process
    const { now } = this.#around.timeline
    const parts = partsOf(intent)
    if (restartsInto !== undefined) {
      // It looks at nothing any more, and answers what it can.
      if (sameData(restartsInto, parts)) this.#report(machine, process, 'ready')
      return again()
    }
    const missing = this.#inState(machine.index, parts, 'getting')
    const available = missing.filter((part) => this.#hasSource(machine.index, intent, part))
    if (available.length > 0) {
      process.missingMs -= stepMs
      if (process.missingMs <= 0) this.#store(machine.index, available)
    }
    const state = this.#stateOf(machine.index, parts)
    const turn = this.isHeld(machine) ? null : intent.turn
    if (turn !== process.turn) {
      process.turn = state === 'ready' ? turn : null
      process.drainedAt = now + this.#around.random.between(...drainMs)
    } else if (process.turn !== null && now >= process.drainedAt) {
      process.restartsInto = parts
      this.#restart(machine, process.turn, parts)
      return again()
    }
    this.#runCheck(process)
    this.#report(machine, process, state)
    const isBusy = state === 'getting' || state === 'trial' || process.turn !== null || intent.check !== null
    // The core may have answered the report at once, even with another release.
    process.isStepping = isBusy || intent !== this.#processes.get(machine.index)?.intent
    if (process.isStepping) again()
  }

  /** Tells the core how far the system is, if that is news. */
  #report(machine: Machine, process: Process, state: ReleaseState): void {
    const { serial, number: answers } = process.intent
    const isHeld = state === 'ready' && process.restartsInto === undefined && this.isHeld(machine)
    const detail = state === 'refused' ? 'k3s does not work with it' : isHeld ? `${heldBy}Kubernetes` : ''
    const report = { answers, serial, state, detail, turn: process.turn, check: process.check }
    if (sameData(report, process.said)) return
    process.said = report
    if (state === 'refused') this.#fallenBack.add(`${machine.index} ${machine.id}`)
    machine.push({ kind: 'system-reported', report })
  }

  /** The disk says it before anything else happens, so that the next process knows it too. */
  #restart(machine: Machine, turn: number, wanted: readonly Part[]): void {
    const { timeline, random, restart, isWell } = this.#around
    const { index } = machine
    const { proven, ready } = this.diskOf(index)
    const parts = wanted.filter(({ kind, id }) => proven[kind] !== id)
    const emptied = parts.map(({ kind }) => ({ kind, id: '' }))
    this.#change(index, {
      ready: withParts(ready, emptied),
      proven: withParts(
        proven,
        parts.filter(({ kind }) => kind === 'restart'),
      ),
      trial: { parts: parts.filter(({ kind }) => kind !== 'restart'), starts: 0, wasWell: isWell(index) },
    })
    this.#fallenBack.delete(`${index} ${machine.id}`)
    this.#tell(index, 'restarts', parts, turn)
    timeline.after(random.between(0, shutdownMs), () => {
      if (this.diskOf(index).trial?.starts !== 0) return
      this.#tell(index, 'goes down', parts, turn)
      restart(machine, 'restarts into an image', random.between(...restartMs))
    })
  }

  /** Looks, until this start ends, whether the image on trial has proved itself or must go. */
  #judge(machine: Machine, starts: number, until: number, wellMs: number): void {
    const { timeline, restart, isWell, random } = this.#around
    const { index } = machine
    timeline.after(stepMs, () => {
      const { proven, trial } = this.diskOf(index)
      if (trial?.starts !== starts || !machine.hasPower) return
      const isAsBefore = isWell(index) || (!trial.wasWell && machine.isOn)
      if (isAsBefore && wellMs >= provenMs) {
        this.#change(index, { proven: withParts(proven, trial.parts), trial: undefined })
        return this.#tell(index, 'proves itself', trial.parts)
      }
      if (timeline.now < until) return this.#judge(machine, starts, until, isAsBefore ? wellMs + stepMs : 0)
      this.#fallBack(index, trial.parts)
      restart(machine, 'falls back to the image of before', random.between(...restartMs))
    })
  }

  #fallBack(index: number, parts: readonly Part[]): void {
    const { refused } = this.diskOf(index)
    this.#change(index, { trial: undefined, refused: [...refused, ...parts.map(({ id }) => id)] })
    this.#tell(index, 'falls back', parts)
  }

  #stateOf(machine: number, parts: readonly Part[]): ReleaseState {
    // Whatever is asked for: until the trial is over, the machine may restart by itself.
    if (this.diskOf(machine).trial !== undefined) return 'trial'
    const states = parts.map((part) => this.#stateOfPart(machine, part))
    return statesByRank.find((state) => states.includes(state)) ?? 'done'
  }

  #inState(machine: number, parts: readonly Part[], state: ReleaseState): readonly Part[] {
    return parts.filter((part) => this.#stateOf(machine, [part]) === state)
  }

  #store(machine: number, parts: readonly Part[]): void {
    this.#change(machine, { ready: withParts(this.diskOf(machine).ready, parts) })
  }

  #stateOfPart(machine: number, { kind, id }: Part): ReleaseState {
    const { proven, ready, refused } = this.diskOf(machine)
    if (id === proven[kind]) return 'done'
    if (kind === 'restart') return 'ready'
    if (refused.includes(id)) return 'refused'
    if (this.#flaws.get(`${id} ${machine}`) === 'does not fit') return 'unable'
    return id === ready[kind] ? 'ready' : 'getting'
  }

  #hasSource(to: number, { sources }: SystemIntent, part: Part): boolean {
    return this.#around.machines().some(({ index, id: node, isOn }) => {
      if (!isOn || !sources.includes(node as NodeId) || !this.#around.reaches(index, to)) return false
      return this.#holds(index, part)
    })
  }

  #holds(machine: number, { kind, id }: Part): boolean {
    const { proven, ready, trial } = this.diskOf(machine)
    return proven[kind] === id || ready[kind] === id || trial?.parts.some((part) => part.id === id) === true
  }

  /** Runs the check that the operator gave with the order; it may fail for a while. */
  #runCheck(process: Process): void {
    const { check } = process.intent
    const { now } = this.#around.timeline
    if (check === null || now < process.checkedAt + checkAgainMs) return
    if (process.check?.since === check.since && process.check.passed) return
    const passed = this.#around.random.unit() < 0.7 || process.checkFailures === checkFailuresMax
    process.checkFailures = passed ? 0 : process.checkFailures + 1
    process.checkedAt = now
    process.check = { since: check.since, passed, detail: passed ? '' : 'not yet' }
  }

  #change(machine: number, to: Partial<SystemDisk>): void {
    this.#disks.set(machine, { ...this.diskOf(machine), ...to })
  }

  #tell(
    machine: number,
    what: SystemEvent['what'],
    parts: readonly Part[],
    turn: number | null = null,
  ): void {
    this.#around.tell({ machine, what, parts, turn })
  }
}
