import { accessOf } from '../../src/core/model/access.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { majorityOf } from '../../src/core/model/majority.ts'
import type { MemberView } from '../../src/core/model/member.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import type { BanStatement, SignedStatement } from '../../src/core/model/statement.ts'
import { quorumLostBy } from '../../src/core/planner/bans.ts'
import { statementsOf } from '../../src/core/planner/evidence.ts'
import { judge } from '../../src/core/planner/judge.ts'
import { planNext } from '../../src/core/planner/next.ts'
import type { Machine as Explored, Step } from './search.ts'
import { aboutOf, activate, charterOf, grantTo, memberOf, networkId, nextPlan } from './site.ts'
import { taggedCrypto } from './tagged-crypto.ts'

// Bans of servers, as a model for the explorer. An operator asks a node that has any earlier plan, and believes that all
// machines run. The production planner proposes with any of the requests, and the production judge decides. A decision of
// the voters is one step, since other scenarios explore Paxos.

export interface BanRules {
  /** The servers and voters are a, b and c. Further machines are workers. */
  readonly machines: string
  /** How often an operator signs, the voters decide, and a machine goes off. */
  readonly budget: { readonly signings: number; readonly plans: number; readonly outages: number }
  /** A proposer may also be one that applies every request that it has, as if it waited for no plan. */
  readonly hasRashProposer?: boolean
  /** `after`: only the node that is asked checks the quorum. */
  readonly without?: 'after' | 'judge'
}

interface World {
  readonly plans: readonly ClusterPlan[]
  readonly requests: readonly SignedStatement[]
  readonly off: readonly NodeId[]
  readonly budget: BanRules['budget']
  readonly violation?: string | undefined
}

const crypto = taggedCrypto('')
const operator = 'operator'
const servers = ['a', 'b', 'c']

function membersOf({ machines }: BanRules, off: readonly NodeId[]): readonly MemberView[] {
  return Array.from(machines, (id) => ({
    ...memberOf(id, { mode: 'auto' }),
    liveness: off.includes(id) ? 'dead' : 'alive',
  }))
}

function bannedIn(plan: ClusterPlan): readonly NodeId[] {
  return accessOf(plan.body).banned
}

/** Whether a majority of its voters runs, and is not banned. */
function canDecide(plan: ClusterPlan, gone: readonly NodeId[]): boolean {
  const { voters } = plan.header
  return voters.filter((id) => !gone.includes(id)).length >= majorityOf(voters.length)
}

function* signings(rules: BanRules, world: World): Iterable<Step<World>> {
  const { budget, requests } = world
  if (budget.signings === 0) return
  for (const plan of world.plans)
    for (const subject of servers.filter((id) => !bannedIn(plan).includes(id))) {
      if (quorumLostBy([subject], plan, membersOf(rules, [])) !== undefined) continue
      const after = rules.without === 'after' ? {} : { after: bannedIn(plan).length }
      const statement = { kind: 'ban', ...aboutOf(plan), subjects: [subject], ...after } as const
      const request = {
        statement,
        signer: operator,
        signature: taggedCrypto(operator).sign('muster/order/1', statement),
      }
      if (requests.some((one) => nameOf(one) === nameOf(request))) continue
      yield {
        label: `the operator bans ${subject} through a node with generation ${plan.header.generation}`,
        state: {
          ...world,
          requests: [...requests, request],
          budget: { ...budget, signings: budget.signings - 1 },
        },
      }
    }
}

function proposal(
  rules: BanRules,
  world: World,
  self: NodeId,
  statements: readonly SignedStatement[],
): ClusterPlan | undefined {
  const certificate = { ballot: { number: 0, proposer: self }, terms: null, votes: [] }
  const planned = planNext({
    self,
    networkId,
    crypto,
    view: { self, members: membersOf(rules, world.off) },
    now: 3_600_000,
    clock: 0,
    graceUntil: 0,
    parent: { plan: world.plans.at(-1)!, certificate },
    statements,
    leavers: [],
    etcdAnswers: true,
    secrets: [],
  })
  return planned.kind === 'propose' ? planned.plan : undefined
}

/** The plan that these requests would bring without their `after`, with the signed ones as its evidence. */
function rashProposal(
  rules: BanRules,
  world: World,
  self: NodeId,
  heard: readonly SignedStatement[],
): ClusterPlan | undefined {
  const hasty = heard.map((one) => {
    const { after: _, ...statement } = one.statement as BanStatement
    return { ...one, statement }
  })
  const plan = proposal(rules, world, self, hasty)
  if (plan === undefined) return undefined
  const evidence = plan.body.evidence.map((one) => heard[hasty.findIndex((each) => each === one)] ?? one)
  return nextPlan(world.plans.at(-1)!, plan.header, { ...plan.body, evidence })
}

function* decisions(rules: BanRules, world: World): Iterable<Step<World>> {
  const { plans, requests, off, budget } = world
  const parent = plans.at(-1)!
  const gone = [...off, ...bannedIn(parent)]
  const self = parent.header.voters.find((id) => !gone.includes(id))
  if (budget.plans === 0 || self === undefined || !canDecide(parent, gone)) return
  for (let chosen = 0; chosen < 2 ** requests.length; chosen++) {
    const heard = requests.filter((_, at) => (chosen >> at) % 2 === 1)
    for (const propose of rules.hasRashProposer ? [proposal, rashProposal] : [proposal]) {
      const plan = propose(rules, world, self, heard)
      if (plan === undefined) continue
      const isGood =
        rules.without === 'judge' || judge(parent, planHash(parent.header, crypto), plan, crypto).ok
      const violation = isGood ? violationOf(parent, plan, propose === proposal ? off : []) : undefined
      if (isGood || propose === proposal)
        yield {
          label: `${self} proposes with the bans [${heard.map(nameOf).join(' ')}]`,
          state: isGood
            ? { ...world, plans: [...plans, plan], budget: { ...budget, plans: budget.plans - 1 }, violation }
            : { ...world, violation: 'L7: the judge refuses what the planner proposes' },
        }
    }
  }
}

/** @param off the machines that the proposer must take into account. The judge has no view, so a rash one is held to none. */
function violationOf(parent: ClusterPlan, plan: ClusterPlan, off: readonly NodeId[]): string | undefined {
  const bans = statementsOf(plan.body.evidence, 'ban', plan.header)
  if (bans.length === 0) return undefined
  if (!canDecide(parent, [...off, ...bannedIn(plan)]))
    return 'S28: a ban that was not forced has cost the quorum'
  return bans.some(
    ({ statement }) => (statement.after ?? bannedIn(parent).length) !== bannedIn(parent).length,
  )
    ? 'S28: a plan applies a ban that another one has made void'
    : undefined
}

function* outages({ machines }: BanRules, world: World): Iterable<Step<World>> {
  const { off, budget } = world
  for (const id of machines)
    if (off.includes(id))
      yield { label: `${id} returns`, state: { ...world, off: off.filter((one) => one !== id) } }
    else if (budget.outages > 0)
      yield {
        label: `${id} goes off`,
        state: { ...world, off: [...off, id].toSorted(), budget: { ...budget, outages: budget.outages - 1 } },
      }
}

function nameOf({ statement }: SignedStatement): string {
  return statement.kind === 'ban' ? `${statement.subjects.join('')}${statement.after ?? ''}` : ''
}

export function banMachine(rules: BanRules): Explored<World> {
  const active = activate(grantTo(charterOf(Array.from(rules.machines), 'c0', operator), servers))
  const plans = [nextPlan(active, { voters: servers }, { evidence: [] })]
  return {
    start: { plans, requests: [], off: [], budget: rules.budget },
    *next(world) {
      yield* signings(rules, world)
      yield* decisions(rules, world)
      yield* outages(rules, world)
    },
    key: ({ requests, off, budget, violation, ...world }) =>
      [
        planHash(world.plans.at(-1)!.header, crypto),
        requests.map(nameOf).toSorted(),
        off,
        Object.values(budget),
        violation,
      ].join(' '),
    violation: ({ violation }) => violation,
  }
}
