import type { CertificateDates, DateFindings } from '../../src/core/model/time-ports.ts'
import { isJump, isValidAt } from '../../src/core/model/time-ports.ts'
import type { Surroundings } from './surroundings.ts'

const hourMs = 3_600_000
const dayMs = 24 * hourMs

/** The certificate of each node's k3s, and the tokens of its pods. The CAs are valid at any date that muster accepts. */
export class K3sDates {
  readonly #world: Surroundings
  readonly #wallMs: (index: number) => number
  readonly #leaves = new Map<number, CertificateDates>()
  /** By machine: the wall clock minus virtual time when its pods got their tokens. */
  readonly #tokens = new Map<number, number>()
  /** How many certificates were replaced because they were invalid. */
  replaced = 0

  constructor(world: Surroundings, wallMs: (index: number) => number) {
    this.#world = world
    this.#wallMs = wallMs
  }

  poweredOn(index: number): void {
    this.#tokens.delete(index)
  }

  /** k3s has started. A server signs its own certificate if it has no valid one; a worker gets a new one from a server. */
  issue(index: number): void {
    const leaf = this.#leaves.get(index)
    const isValid = leaf !== undefined && isValidAt(leaf, this.#wallMs(index))
    if (leaf !== undefined && !isValid) this.replaced += 1
    this.#tokens.set(index, this.#originMs(index))
    if (isValid && this.#isServer(index)) return
    const nowMs = this.#wallMs(this.#isServer(index) ? index : (this.#servers()[0] ?? index))
    this.#leaves.set(index, { path: '', kind: 'leaf', fromMs: nowMs - hourMs, untilMs: nowMs + 365 * dayMs })
  }

  /** Whether this machine and a server both accept its certificate. */
  works(index: number): boolean {
    const leaf = this.#leaves.get(index)
    const accepts = (one: number): boolean => leaf === undefined || isValidAt(leaf, this.#wallMs(one))
    return accepts(index) && this.#servers().some(accepts)
  }

  inspect(index: number): DateFindings {
    const leaf = this.#leaves.get(index)
    const isRunning = this.#world.k3s.placeOf(index).unit === 'running'
    return {
      certificates: leaf && isRunning ? [leaf] : [],
      hasJumped: isRunning && isJump(this.stepMs(index)),
    }
  }

  /** How far the clock was set since the pods got their tokens. */
  stepMs(index: number): number {
    return this.#originMs(index) - (this.#tokens.get(index) ?? this.#originMs(index))
  }

  #originMs(index: number): number {
    return this.#wallMs(index) - this.#world.timeline.now
  }

  #isServer(index: number): boolean {
    const { unit, role } = this.#world.k3s.placeOf(index)
    return unit === 'running' && role !== 'agent'
  }

  #servers(): readonly number[] {
    return this.#world.machines.map(({ index }) => index).filter((index) => this.#isServer(index))
  }
}
