import type { NodeId } from '../model/ids.ts'
import { compareIds, shortId } from '../model/ids.ts'
import type { MemberOf } from '../model/member.ts'
import type { ShownPaths } from '../model/paths.ts'
import { mayStretch, shownPaths } from '../model/paths.ts'

/** What places are found from. */
export interface PlacedView {
  readonly members: readonly MemberOf<'nodeId' | 'specKeys'>[]
}

/** Whether a site has nodes in several places, or links through a relay. */
export function hasRemoteLinks({ members }: PlacedView): boolean {
  return members.some(({ record, liveness }) => liveness !== 'left' && shownPaths(record)?.hasRemote === true)
}

/**
 * Which nodes stand in one place, and how they reach each other, as their records show it. A place is a set of nodes with
 * no address translation between them. Only a shown link counts, so a node is alone in its place until one is known.
 */
export class Places {
  /** The keys of both maps are short ids. */
  readonly #paths = new Map<string, ShownPaths>()
  readonly #parents = new Map<string, string>()
  readonly #stretching = new Set<NodeId>()

  constructor({ members }: PlacedView) {
    for (const { record, liveness } of members) {
      const paths = shownPaths(record)
      const id = shortId(record.nodeId)
      if (mayStretch(record)) this.#stretching.add(record.nodeId)
      if (paths === undefined) continue
      this.#paths.set(id, paths)
      // While a node is off, others may move, and its last record would join their old place to the new one.
      if (liveness === 'alive' || liveness === 'suspect') for (const peer of paths.lan) this.#join(id, peer)
    }
  }

  /** A name of the node's place. */
  of(id: NodeId): string {
    return this.#root(shortId(id))
  }

  mayStretch(id: NodeId): boolean {
    return this.#stretching.has(id)
  }

  /** Whether either node shows a link of this kind to the other. */
  shows(path: 'direct' | 'relayed', a: NodeId, b: NodeId): boolean {
    const lists = (one: NodeId, other: NodeId): boolean =>
      this.#paths.get(shortId(one))?.[path].includes(shortId(other)) === true
    return lists(a, b) || lists(b, a)
  }

  /** Whether two nodes are known to reach each other without a relay. */
  areDirect(a: NodeId, b: NodeId): boolean {
    return !this.shows('relayed', a, b) && (this.of(a) === this.of(b) || this.shows('direct', a, b))
  }

  /** How many peers a node reaches only through a relay, as far as it shows them. */
  relayedCount(id: NodeId): number {
    return this.#paths.get(shortId(id))?.relayed.length ?? 0
  }

  #root(id: string): string {
    let root = id
    for (let parent = this.#parents.get(root); parent !== undefined; parent = this.#parents.get(root))
      root = parent
    return root
  }

  #join(a: string, b: string): void {
    const [low, high] = [this.#root(a), this.#root(b)].toSorted(compareIds) as [string, string]
    if (low !== high) this.#parents.set(high, low)
  }
}

const known = new WeakMap<PlacedView, Places | undefined>()

/** The places of a view; undefined if all nodes stand in one, without relays. */
export function placesOf(view: PlacedView): Places | undefined {
  if (!known.has(view)) known.set(view, hasRemoteLinks(view) ? new Places(view) : undefined)
  return known.get(view)
}
