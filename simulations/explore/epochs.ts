import type { Chain } from '../../src/core/consensus/chain.ts'
import { extendChain, nextElectorate } from '../../src/core/consensus/chain.ts'
import { voteClaim } from '../../src/core/consensus/electorate.ts'
import { epochRequestOf, minorityOf } from '../../src/core/model/epoch.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { invariant } from '../../src/core/model/invariant.ts'
import type { CertifiedPlan, ClusterPlan } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import type { SignedStatement } from '../../src/core/model/statement.ts'
import type { EpochParts } from '../../src/core/node/epochs.ts'
import { Epochs } from '../../src/core/node/epochs.ts'
import type { NodeContext } from '../../src/core/node/outbox.ts'
import type { HeaderRequest } from '../../src/core/planner/epoch.ts'
import { judgeRequest, planOfRequest } from '../../src/core/planner/epoch.ts'
import { judge } from '../../src/core/planner/judge.ts'
import type { Machine as Explored, Step } from './search.ts'
import { aboutOf, activate, chainOf, charterOf, grantTo, networkId, nextPlan } from './site.ts'
import { taggedCrypto } from './tagged-crypto.ts'

// The change of epoch, as a model for the explorer. The arbiter is the production `Epochs`, with the worst view: it
// reaches nobody and knows of no newer plan. Requests and certified chains reach any node at any time, any number of
// times. A decision of the voters is one step, since other scenarios explore Paxos.

/** A safeguard that a scenario removes. */
export type EpochSafeguard =
  /** The arbiter writes its plan before it sends it. */
  | 'persist-before-send'
  /** Who is lost decides who the arbiter is, and not the request's first server. */
  | 'one-arbiter'

export interface EpochRules {
  /** Of the machines a, b and c. */
  readonly voters: string
  /**
   * What each operator asks for. `isForged`: with a key that is not the cluster's.
   * `banSigner`: the key that signs a ban of the lost nodes, which the request carries.
   */
  readonly requests: readonly {
    readonly lost: string
    readonly first: NodeId
    readonly isForged?: boolean
    readonly banSigner?: 'operator' | 'thief'
  }[]
  /** How often an operator signs, the voters decide an ordinary plan, and a machine loses its power. */
  readonly budget: { readonly signings: number; readonly plans: number; readonly crashes: number }
  /** Any two epochs with one number count as a violation, also where the protocol allows them. */
  readonly isOneEpoch?: boolean
  readonly without?: EpochSafeguard
}

interface Node {
  readonly id: NodeId
  readonly disk: Chain
  readonly memory: Chain
}

interface World {
  readonly nodes: readonly Node[]
  /** The chains that have left a machine. */
  readonly sent: readonly Chain[]
  readonly requests: readonly HeaderRequest[]
  readonly budget: EpochRules['budget']
}

const crypto = taggedCrypto('')
const operator = 'operator'
const ids = ['a', 'b', 'c']

function start({ voters, budget }: EpochRules): World {
  const charter = charterOf(ids, 'c0', operator)
  const granted = grantTo(charter, ids)
  const active = activate(granted)
  const settled = nextPlan(active, { voters: Array.from(voters) }, { evidence: [] })
  const chain = chainOf([charter, granted, active, settled])
  return { nodes: ids.map((id) => ({ id, disk: chain, memory: chain })), sent: [chain], requests: [], budget }
}

function planOf({ newest }: Chain): ClusterPlan {
  return newest!.plan
}

function extended(chain: Chain, certified: CertifiedPlan): Chain {
  const link = { header: certified.plan.header, certificate: certified.certificate }
  const extension = extendChain(chain, networkId, [link], certified, crypto)
  invariant(extension.kind === 'extended', 'a certified plan extends its parent')
  return extension.chain
}

function certifiedBy(voters: readonly NodeId[], chain: Chain, plan: ClusterPlan): Chain {
  const ballot = { number: 0, proposer: voters[0]! }
  const claim = voteClaim(nextElectorate(chain, networkId), planHash(plan.header, crypto), ballot, null)
  const votes = voters.map((voter) => ({
    voter,
    signature: taggedCrypto(voter).sign('muster/vote/1', claim),
  }))
  return extended(chain, { plan, certificate: { ballot, terms: null, votes } })
}

/** The chain of a node after it has certified a request as the arbiter; undefined if it does not. */
function arbitrate(rules: EpochRules, { id: self, memory }: Node, request: HeaderRequest): Chain | undefined {
  const plan = planOf(memory)
  if (rules.without === 'one-arbiter') {
    const isFirst = request.statement.kind === 'epoch' && request.statement.first === self
    return isFirst && judgeRequest(plan, request, crypto) === undefined
      ? certifiedBy([self], memory, planOfRequest(plan, request, crypto))
      : undefined
  }
  const init = { self, crypto: taggedCrypto(self), stored: { values: {} } }
  const history = { plan, electorate: nextElectorate(memory, networkId) }
  const membership = { view: () => ({ self, members: [] }), member: () => undefined }
  const epochs = new Epochs(
    { init, quarantine: { isActive: false } } as unknown as NodeContext,
    { history, membership } as unknown as EpochParts,
  )
  epochs.hear(request)
  const certified = epochs.takeCertified()
  return certified && extended(memory, certified)
}

function* signings(rules: EpochRules, world: World): Iterable<Step<World>> {
  const { budget, sent } = world
  if (budget.signings === 0) return
  // A command gives up once it sees that another epoch has begun.
  for (const chain of sent.filter((one) => planOf(one).header.epoch === 0))
    for (const [serial, { lost, first, isForged, banSigner }] of rules.requests.entries()) {
      const { generation } = planOf(chain).header
      const wish = {
        kind: 'epoch',
        first,
        lost: Array.from(lost),
        source: { kind: 'database' },
        newKeys: false,
        ...(banSigner && { attached: [banOf(chain, lost, banSigner)] }),
      } as const
      const statement = { ...wish, ...aboutOf(planOf(chain)), generation, parentHash: chain.hash, serial }
      const signer = isForged === true ? 'thief' : operator
      const request = { statement, signer, signature: taggedCrypto(signer).sign('muster/order/1', statement) }
      if (world.requests.some((one) => nameOf(one) === nameOf(request))) continue
      yield {
        label: `operator ${serial} declares ${lost} lost, on top of generation ${generation}`,
        state: {
          ...world,
          requests: [...world.requests, request],
          budget: { ...budget, signings: budget.signings - 1 },
        },
      }
    }
}

function banOf(chain: Chain, subjects: string, signer: string): SignedStatement {
  const statement = {
    kind: 'ban',
    ...aboutOf(planOf(chain)),
    epoch: 1,
    subjects: Array.from(subjects),
  } as const
  return { statement, signer, signature: taggedCrypto(signer).sign('muster/order/1', statement) }
}

/** A majority of the voters that holds a plan decides its child, once. They may all have been declared lost. */
function* decisions(world: World): Iterable<Step<World>> {
  const { nodes, sent, budget } = world
  for (const chain of sent) {
    const parent = planOf(chain)
    const { voters } = parent.header
    const holders = nodes
      .filter(({ id, memory }) => voters.includes(id) && memory.hash === chain.hash)
      .map(({ id }) => id)
    const isDecided = sent.some((one) => planOf(one).header.parentHash === chain.hash && !isArbitrated(one))
    if (2 * holders.length <= voters.length || isDecided) continue
    const decide = (label: string, plan: ClusterPlan, plans: number): Step<World> => ({
      label: `${holders.join('')} ${label}`,
      state: { ...world, sent: [...sent, certifiedBy(holders, chain, plan)], budget: { ...budget, plans } },
    })
    if (budget.plans > 0) yield decide('decide on', nextPlan(parent, {}, { evidence: [] }), budget.plans - 1)
    for (const request of world.requests) {
      if (request.statement.kind !== 'epoch' || minorityOf(voters, request.statement) !== undefined) continue
      const plan = planOfRequest(parent, request, crypto)
      if (judge(parent, chain.hash, plan, crypto).ok)
        yield decide(`decide request ${request.statement.serial}`, plan, budget.plans)
    }
  }
}

function* turnsOf(rules: EpochRules, world: World, index: number): Iterable<Step<World>> {
  const node = world.nodes[index]!
  const { id, disk, memory } = node
  const step = (label: string, change: Partial<Node>, more: Partial<World> = {}): Step<World> => ({
    label: `${id} ${label}`,
    state: { ...world, nodes: world.nodes.with(index, { ...node, ...change }), ...more },
  })
  const isWritten = disk.hash === memory.hash
  const { crashes } = world.budget
  if (!isWritten) yield step('writes its plan', { disk: memory })
  // A crash after the write loses nothing: the node sends its plan when it is back, or never.
  if (!isWritten && crashes > 0)
    yield step('loses its power', { memory: disk }, { budget: { ...world.budget, crashes: crashes - 1 } })
  if (
    (isWritten || rules.without === 'persist-before-send') &&
    world.sent.every(({ hash }) => hash !== memory.hash)
  )
    yield step('sends its plan', {}, { sent: [...world.sent, memory] })
  // An agent takes no input while it writes.
  if (!isWritten) return
  for (const request of world.requests) {
    const certified = arbitrate(rules, node, request)
    if (certified !== undefined)
      yield step(`certifies request ${request.statement.serial}`, { memory: certified })
  }
  for (const offered of world.sent) {
    const extension = extendChain(memory, networkId, offered.headers, offered.newest!, crypto)
    if (extension.kind === 'extended')
      yield step(`follows generation ${offered.headers.length - 1}`, { disk: offered, memory: offered })
  }
}

function isArbitrated({ headers }: Chain): boolean {
  const request = epochRequestOf(headers.at(-1)?.header)
  return request !== undefined && minorityOf(headers.at(-2)!.header.voters, request) !== undefined
}

function nameOf({ statement }: HeaderRequest): string {
  return `${statement.serial}@${short(statement.parentHash)}`
}

function short(hash: string): string {
  return hash.replace(/^0+/, '')
}

function violationOf(rules: EpochRules, { nodes, sent }: World): string | undefined {
  const begun = [...sent, ...nodes.map(({ disk }) => disk)].flatMap(({ headers }) =>
    headers.flatMap(({ header, certificate }) => {
      const request = epochRequestOf(header)
      return request === undefined
        ? []
        : [{ header, request, by: certificate.votes.map(({ voter }) => voter).join('') }]
    }),
  )
  if (begun.some(({ header }) => header.request?.signer !== operator))
    return 'R1: an epoch begins without the operator'
  if (begun.some(({ request }) => request.attached?.some(({ signer }) => signer !== operator)))
    return 'R10: an epoch begins with a ban that no plan can apply'
  for (const one of begun)
    for (const other of begun.filter(({ request }) => !sameData(request, one.request))) {
      if (rules.isOneEpoch === true) return 'R3: two epochs have begun'
      if (one.header.parentHash !== other.header.parentHash) continue
      if (one.by === other.by) return `R2: ${one.by} has certified two plans on top of one`
      if (one.request.lost.join() === other.request.lost.join())
        return 'R3: two requests with the same lost nodes have each begun an epoch'
    }
  return undefined
}

export function epochMachine(rules: EpochRules): Explored<World> {
  return {
    start: start(rules),
    *next(world) {
      yield* signings(rules, world)
      yield* decisions(world)
      for (const index of world.nodes.keys()) yield* turnsOf(rules, world, index)
    },
    key: ({ nodes, sent, requests, budget }) =>
      [
        nodes.map(({ disk, memory }) => `${short(disk.hash)}/${short(memory.hash)}`),
        sent.map(({ hash }) => short(hash)).toSorted(),
        requests.map(nameOf).toSorted(),
        Object.values(budget),
      ].join(' '),
    violation: (world) => violationOf(rules, world),
  }
}
