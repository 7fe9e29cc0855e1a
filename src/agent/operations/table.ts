import type { OperationItem } from '../../api/site-resources.ts'

export type OperationKind = OperationItem['kind']

/** An operation that is about to take a step. `volume` begins to copy, and `switch` ends the pods of that volume. */
export interface Next extends Partial<Pick<OperationItem, 'nodes' | 'namespaces'>> {
  readonly kind: OperationKind | 'switch'
}

export interface Blocker {
  readonly title: string
  /** After waiting this long, the next operation goes ahead: it may be what repairs the other. */
  readonly limitMs: number
}

interface Wait {
  readonly kind: OperationKind
  readonly minutes: number
  /** It waits only for an operation with which it has one of these in common. */
  readonly sharing?: 'nodes' | 'namespaces'
}

/**
 * Who waits for whom, the longest wait first. No two wait for each other: a move waits for a reboot only before it is
 * listed, and an application is not listed while it waits.
 */
export const waits: Readonly<Record<Next['kind'], readonly Wait[]>> = {
  reboot: [
    { kind: 'app', minutes: 120 },
    { kind: 'volume', minutes: 60 },
  ],
  leave: [{ kind: 'app', minutes: 120 }],
  // An operator can cancel a move. A node that does not return from its reboot keeps its lease.
  app: [
    { kind: 'volume', minutes: Infinity, sharing: 'namespaces' },
    { kind: 'reboot', minutes: 30 },
  ],
  volume: [{ kind: 'reboot', minutes: 10, sharing: 'nodes' }],
  switch: [{ kind: 'app', minutes: 120 }],
}

export function blockerOf(next: Next, running: readonly OperationItem[], waitedMs = 0): Blocker | undefined {
  for (const { kind, minutes, sharing } of waits[next.kind]) {
    const found = running.find(
      (one) => one.kind === kind && (!sharing || one[sharing].some((name) => next[sharing]?.includes(name))),
    )
    const limitMs = minutes * 60_000
    if (found && waitedMs < limitMs) return { title: found.title, limitMs }
  }
  return undefined
}
