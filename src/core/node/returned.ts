import type { Codec } from '../model/codec.ts'
import { decodeTree, integer, list, ownState, struct, text } from '../model/codec.ts'
import type { NodeId } from '../model/ids.ts'
import type { ViewOf } from '../model/member.ts'
import type { RemoveStatement, Statement } from '../model/statement.ts'
import { anyLife } from '../planner/deaths.ts'
import type { Write } from '../ports.ts'

/** Most nodes that are remembered; the oldest is forgotten first. */
const returnedMax = 64

interface Life {
  readonly nodeId: NodeId
  readonly incarnation: number
}

const returnedCodec: Codec<{ readonly lives: readonly Life[] }> = ownState({
  lives: list(struct({ nodeId: text(128), incarnation: integer() }), returnedMax),
})

/**
 * Nodes that came back after their removal was requested. A request applies only to the incarnation that it names, so
 * such a node stays even if it dies again. This is persisted: after a restart no node may have a record of it, and a
 * node that was offline may repeat the request.
 */
export class Returned {
  #lives: readonly Life[]

  /** @param stored the value under the state key `returned`, or undefined */
  constructor(stored: unknown) {
    this.#lives = stored === undefined ? [] : decodeTree(returnedCodec, stored).lives
  }

  /** Whether the node that this request removes has come back since. */
  isOver(statement: Statement): boolean {
    return (
      statement.kind === 'remove' &&
      this.#lives.some(
        ({ nodeId, incarnation }) => nodeId === statement.subject && statement.incarnation < incarnation,
      )
    )
  }

  /**
   * Whether an arriving request is for an earlier incarnation. One that names none is new: it was signed when no node
   * had a record of its subject.
   */
  isOld(statement: Statement): boolean {
    return this.isOver(statement) && !(statement.kind === 'remove' && statement.incarnation === anyLife)
  }

  /**
   * Records which of these requests' nodes have come back. Returns the write, or undefined if nothing changed.
   * @param requests with their signers
   */
  note(
    requests: readonly (readonly [NodeId, RemoveStatement])[],
    { members }: ViewOf<'nodeId' | 'incarnation'>,
  ): Write | undefined {
    const back = requests.flatMap(([, { subject, incarnation }]) => {
      const record = members.find((member) => member.record.nodeId === subject)?.record
      return record !== undefined && record.incarnation > incarnation
        ? [{ nodeId: subject, incarnation: record.incarnation }]
        : []
    })
    if (back.length === 0) return undefined
    const others = this.#lives.filter(({ nodeId }) => back.every((life) => life.nodeId !== nodeId))
    this.#lives = [...others, ...back].slice(-returnedMax)
    return { op: 'put', key: 'returned', value: { lives: this.#lives } }
  }
}
