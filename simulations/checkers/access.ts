import type { AccessSettings } from '../../src/core/model/access.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import type { AccessOperator } from '../world/access-operator.ts'
import { bannedIn, operatorsOf, serversOf } from './evidence.ts'
import type { Finding } from './violations.ts'

/** So long an order and the plan that overtakes it may cross each other. */
const crossingMs = 30_000

/** The settings of a plan that every machine of level 1 understands. */
const open = { admission: 'open', secret: '' } as const

/** What the operator of the site did, by its own books: they hold whatever was signed, and nothing that was not. */
export type Books = Pick<AccessOperator, 'tickets' | 'voucher'>

/**
 * S19, S20, S21, S22: who is in a certified plan, and by whose word. Compares it with its parent and with the operator's
 * own books, and checks no signature: a machine that nobody let in is a stranger, whatever it shows.
 */
export class AccessViolations {
  readonly #books: Books
  /** When each node was last retired. */
  readonly #retiredAt = new Map<NodeId, number>()
  /** By cluster: who came in with the voucher, and in which generation. */
  readonly #vouched = new Map<string, Set<string>>()

  constructor(books: Books) {
    this.#books = books
  }

  /** @param now when the first machine takes the plan */
  find(before: ClusterPlan | undefined, after: ClusterPlan, now: number): readonly Finding[] {
    const violations: Finding[] = [
      ...(before === undefined ? [] : requestViolations(before, after)),
      ...(before === undefined ? [] : banViolations(before, after)),
      ...this.#newcomerViolations(before, after),
    ]
    for (const { nodeId } of after.body.retired)
      if (before !== undefined && isAssigned(before, nodeId)) this.#retiredAt.set(nodeId, now)
    return violations
  }

  #newcomerViolations(before: ClusterPlan | undefined, after: ClusterPlan): readonly Finding[] {
    if (accessSettings(after).admission === 'open') return []
    const texts: string[] = []
    for (const { nodeId, name } of after.body.assignments) {
      if (before !== undefined && isAssigned(before, nodeId)) continue
      const tickets = this.#books.tickets.get(nodeId) ?? []
      if (tickets.length === 0) texts.push(`${name} comes in, and nobody has let it in`)
      const retiredAt = this.#retiredAt.get(nodeId) ?? Number.NEGATIVE_INFINITY
      if (tickets.length > 0 && tickets.every(({ at }) => at < retiredAt - crossingMs))
        texts.push(`${name} comes in again by the leave that it had before it was retired`)
      texts.push(...this.#voucherViolations(after, nodeId))
    }
    return texts.map((text) => ['S19', text])
  }

  #voucherViolations({ header, body }: ClusterPlan, nodeId: NodeId): readonly string[] {
    const { key, machines } = this.#books.voucher
    if (body.passes?.find((pass) => pass.nodeId === nodeId)?.signer !== key) return []
    const all = this.#vouched.get(header.clusterId) ?? new Set()
    this.#vouched.set(header.clusterId, all.add(`${nodeId} ${header.generation}`))
    return all.size > machines ? [`a voucher for ${machines} machines lets in ${all.size}`] : []
  }
}

/** S21, S22: what only the operator changes. That its orders are genuine is checked with the other evidence. */
function requestViolations(before: ClusterPlan, after: ClusterPlan): readonly Finding[] {
  const violations: Finding[] = []
  const { evidence, spec } = after.body
  const [was, is] = [accessSettings(before), accessSettings(after)]
  const isOrdered = evidence.some(
    ({ statement }) => statement.kind === 'access' && sameData(accessSettings(statement), is),
  )
  if (!sameData(was, is) && !isOrdered)
    violations.push([
      'S21',
      `who may come in or order becomes ${JSON.stringify(is)}, and nobody ordered that`,
    ])
  const ordered = evidence.flatMap(({ statement }) => (statement.kind === 'ban' ? statement.subjects : []))
  if (bannedIn(after).some((id) => !bannedIn(before).includes(id) && !ordered.includes(id)))
    violations.push(['S21', 'a node is banned, and nobody ordered that'])
  const isWanted = evidence.some(
    ({ statement }) => statement.kind === 'spec' && sameData(statement.spec, spec),
  )
  if (!sameData(spec, before.body.spec) && !isWanted)
    violations.push(['S22', 'the spec changes, and nobody ordered that'])
  return violations
}

/** S20: a ban is for ever, and from the plan on that names it the node has no vote and gets nothing new. */
function banViolations(before: ClusterPlan, after: ClusterPlan): readonly Finding[] {
  const banned = bannedIn(after)
  const servers = serversOf(before).map(({ nodeId }) => nodeId)
  const texts: string[] = []
  if (bannedIn(before).some((id) => !banned.includes(id))) texts.push('a ban is taken back')
  for (const id of banned) {
    if (after.header.voters.includes(id)) texts.push('a banned node has a vote')
    if (!isAssigned(before, id) && isAssigned(after, id)) texts.push('a banned node comes in again')
    if (!servers.includes(id) && serversOf(after).some(({ nodeId }) => nodeId === id))
      texts.push('a banned node becomes a server')
  }
  return texts.map((text) => ['S20', text])
}

/** The access settings of a plan or a request, in one form. */
export function accessSettings(of: ClusterPlan | AccessSettings): Required<AccessSettings> {
  const settings: AccessSettings =
    'body' in of ? (of.body.access ?? { ...open, operators: operatorsOf(of) }) : of
  const { admission, operators, secret, unblocked = [] } = settings
  return { admission, operators, secret, unblocked }
}

function isAssigned({ body }: ClusterPlan, id: NodeId): boolean {
  return body.assignments.some(({ nodeId }) => nodeId === id)
}
