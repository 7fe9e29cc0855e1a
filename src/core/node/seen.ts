import type { Codec } from '../model/codec.ts'
import { decodeTree, list, ownState, text } from '../model/codec.ts'
import type { NodeId } from '../model/ids.ts'
import { isNodeId, sortedIds, withId } from '../model/ids.ts'
import { membersMax } from '../model/limits.ts'

const seenCodec: Codec<{ readonly ids: readonly string[] }> = ownState({ ids: list(text(256), membersMax) })

/**
 * Every identity that this node ever heard of, by any means. The set is durable and never shrinks. With `expect`, a
 * node refuses a bootstrap if the set is too large; with `auto`, the set is the view of the node (docs/internals/protocol.md).
 */
export class SeenIdentities {
  readonly #ids: Set<NodeId>
  #sorted: readonly NodeId[]
  /** Added but not sorted in yet: a message may bring many. */
  #fresh: NodeId[] = []

  /** @param stored the value under the state key `seen`, or undefined at the first boot */
  constructor(stored: unknown) {
    // An invalid id on the disk must not prevent the start.
    this.#ids = new Set(stored === undefined ? [] : decodeTree(seenCodec, stored).ids.filter(isNodeId))
    this.#sorted = sortedIds(this.#ids)
  }

  /** Adds identities and ignores invalid ones. Returns whether any is new: then the set must be persisted. */
  add(ids: Iterable<NodeId>): boolean {
    const before = this.#ids.size
    for (const id of ids) {
      if (this.#ids.has(id) || this.#ids.size >= membersMax || !isNodeId(id)) continue
      this.#ids.add(id)
      this.#fresh.push(id)
    }
    return this.#ids.size > before
  }

  has(id: NodeId): boolean {
    return this.#ids.has(id)
  }

  /** All identities, sorted. The same object as long as none is added. */
  all(): readonly NodeId[] {
    if (this.#fresh.length === 0) return this.#sorted
    const [only] = this.#fresh
    this.#sorted =
      this.#fresh.length === 1 && only !== undefined
        ? withId(this.#sorted, only)
        : sortedIds([...this.#sorted, ...this.#fresh])
    this.#fresh = []
    return this.#sorted
  }

  /** The value for the state key `seen`. */
  stored(): object {
    return { ids: this.all() }
  }
}
