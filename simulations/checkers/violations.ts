import type { Invariant, Violation } from '../run/result.ts'

/** A broken promise, and how. */
export type Finding = readonly [invariant: Invariant, text: string]

/** Collects broken promises: the first of each kind, which is enough to stop a run. */
export class Violations {
  readonly #found = new Map<Invariant, Violation>()

  get all(): readonly Violation[] {
    return [...this.#found.values()]
  }

  get any(): boolean {
    return this.#found.size > 0
  }

  add(invariant: Invariant, at: number, node: number, text: string): void {
    if (this.#found.has(invariant)) return
    this.#found.set(invariant, { invariant, at, node, text })
  }
}
