import type { Instant, NodeId } from '../model/ids.ts'
import type { MovedStatement } from '../model/statement.ts'
import type { TestifiedView } from './testimony.ts'

/** A start of a key, and since when this node has heard no other start of that key. */
export interface LoneStart {
  readonly boot: string
  readonly since: Instant
}

/** Starts that asked for their key, with the nodes that asked. */
type Asked = readonly (readonly [NodeId, MovedStatement])[]

/** Which starts of moved keys are the only ones that this node hears. What it returns stays the same until it changes. */
export class MovedKeys {
  #alone: ReadonlyMap<NodeId, LoneStart> = new Map()
  #disproved: ReadonlySet<string> = new Set()

  /** By node: the start that is the only one. */
  get alone(): ReadonlyMap<NodeId, LoneStart> {
    return this.#alone
  }

  /** Nonces of starts that asked for their key while another start of it was heard. */
  get disproved(): ReadonlySet<string> {
    return this.#disproved
  }

  /** Another start of the key of these was heard. */
  heardTwice(asked: Asked): void {
    if (asked.length === 0) return
    this.#disproved = new Set([...this.#disproved, ...asked.map(([, { boot }]) => boot)])
  }

  /** Notes which of the starts that ask are the only ones of their key that this node hears. */
  watch(asked: Asked, view: TestifiedView, now: Instant): void {
    if (asked.length + this.#disproved.size === 0) return
    const boots = new Set(asked.map(([, { boot }]) => boot))
    if ([...this.#disproved].some((boot) => !boots.has(boot))) {
      this.#disproved = new Set([...this.#disproved].filter((boot) => boots.has(boot)))
    }
    for (const [signer, { boot }] of asked) {
      const member = view.members.find(({ record }) => record.nodeId === signer)
      // A leaving node serves until it has lost its role, and needs its key for that.
      const isThere = member?.liveness === 'alive' || member?.liveness === 'left'
      const isHeard = isThere && member.record.bootNonce === boot
      if (!isHeard || this.#disproved.has(boot)) this.#set(signer, undefined)
      else if (this.#alone.get(signer)?.boot !== boot) this.#set(signer, { boot, since: now })
    }
  }

  #set(id: NodeId, start: LoneStart | undefined): void {
    if (start === undefined && !this.#alone.has(id)) return
    const alone = new Map(this.#alone)
    if (start === undefined) alone.delete(id)
    else alone.set(id, start)
    this.#alone = alone
  }
}
