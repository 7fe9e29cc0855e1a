import type { Admission } from '../../src/core/model/access.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { sameData } from '../../src/core/model/same-data.ts'

/** What an owner believes of a site. Every node must agree, and a command changes only the beliefs that it names. */
export interface Beliefs {
  /** The key files that can sign and connect. */
  readonly keys: readonly string[]
  /** The one token with which a machine can join and an operator can connect. */
  readonly token: string
  readonly admission: Admission
  readonly banned: readonly NodeId[]
  readonly unblocked: readonly NodeId[]
  readonly members: readonly NodeId[]

  /** The cluster and its epoch. */
  readonly history: string
  /** What was written to Kubernetes. */
  readonly objects: readonly string[]
  /** k3s' CA. */
  readonly authority: string
  /** Two settings of the spec: one restarts k3s, the other does not. */
  readonly tlsSan: readonly string[]
  readonly settleMs: number

  /** The version and the digest that are being rolled out; empty: none. */
  readonly image: string
  readonly config: string
  readonly isPaused: boolean
  /** A maintenance window, which is always hours away. */
  readonly hasWindow: boolean
  readonly without: readonly NodeId[]
  readonly followsChannel: boolean
  readonly isDelegated: boolean
}

/** The command promises nothing about this belief. The owner looks it up afterwards. */
export const unknown = Symbol('unknown')
/** It has a value that it never had before. */
export const fresh = Symbol('fresh')

export type Change = { readonly [Name in keyof Beliefs]?: Beliefs[Name] | typeof unknown | typeof fresh }

/** A belief, or a promise of `promises.ts`, that the site contradicts. */
export class Violation extends Error {
  readonly belief: string

  constructor(belief: string, text: string) {
    super(text)
    this.belief = belief
  }
}

export function demand(holds: boolean, belief: string, text: string): asserts holds {
  if (!holds) throw new Violation(belief, text)
}

/** The beliefs that are not as expected. @param past all that the owner has believed so far */
export function differences(
  found: Beliefs,
  expected: Change,
  past: readonly Beliefs[],
): readonly (keyof Beliefs)[] {
  return (Object.keys(expected) as (keyof Beliefs)[]).filter((name) => {
    if (expected[name] === fresh) return past.some((earlier) => sameData(earlier[name], found[name]))
    return expected[name] !== unknown && !sameData(expected[name], found[name])
  })
}

/** Whether a rollout must not reboot this node. */
export function isHeld({ isPaused, hasWindow, without }: Beliefs, node: NodeId): boolean {
  return isPaused || hasWindow || without.includes(node)
}

export function plus(items: readonly string[], ...added: readonly string[]): readonly string[] {
  return [...new Set([...items, ...added])].toSorted()
}

export function minus(items: readonly string[], ...removed: readonly string[]): readonly string[] {
  return items.filter((item) => !removed.includes(item))
}
