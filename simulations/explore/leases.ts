import type { NodeId } from '../../src/core/model/ids.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import type { Release, ReleaseState, Rollout } from '../../src/core/model/rollout.ts'
import { heldBy, rolloutOf } from '../../src/core/model/rollout.ts'
import { stepWith } from '../../src/core/node/reboot-step.ts'
import { judge } from '../../src/core/planner/judge.ts'
import type { RolloutChange } from '../../src/core/planner/rollout.ts'
import { changedRollout } from '../../src/core/planner/rollout.ts'
import type { Machine as Explored, Step } from './search.ts'
import { aboutOf, activate, charterOf, grantTo, nextPlan, signed } from './site.ts'
import { taggedCrypto } from './tagged-crypto.ts'

// Servers that restart for a roll-out, as a model for the explorer. Voters may certify whatever the production judge
// accepts, at any time: no view, no clock and no planner keeps two servers apart. Between core and system, intents and
// reports take any time, and each machine may lose its power at any moment.

/** A safeguard that a scenario removes. */
export type LeaseSafeguard =
  /** A lease is over only by a report that knows of the last intent. */
  | 'answered-intents'
  /** A machine on trial keeps its lease. */
  | 'trial-keeps-turn'
  /** The voters accept only plans that the judge accepts. */
  | 'judge'

export interface LeaseRules {
  /** How many leases may be given, how often the operator pauses and goes on, and how often a machine loses its power. */
  readonly turns: number
  readonly orders: number
  readonly crashes: number
  readonly without?: LeaseSafeguard
}

/**
 * What the core asks. Of the numbers of intents only one thing is ever read: whether a report knows of a later one than the
 * last that let the system restart. Here that is 1, and otherwise 0.
 */
interface Intent {
  readonly answers: 0 | 1
  readonly serial: number
  readonly turn: number | null
}

/** What the system says: how far it was when it took that intent. */
interface Word extends Intent {
  readonly state: ReleaseState
}

/** One server. What its process knows is gone when it restarts. */
interface Server {
  readonly id: NodeId
  /** Number of the newest plan that it holds. */
  readonly plan: number
  /** The last lease that it gave back: on its disk. */
  readonly ended: number
  readonly intent: Intent
  /** What the core has heard of the system, and what is on its way. */
  readonly heard: Word | undefined
  readonly told: Word | undefined
  /** `leaving`: it restarts, and nobody stops it any more. */
  readonly state: 'ready' | 'leaving' | 'trial' | 'done'
}

interface World {
  readonly plans: readonly ClusterPlan[]
  readonly servers: readonly Server[]
  readonly budget: Omit<LeaseRules, 'without'>
  readonly broken: string | undefined
}

const crypto = taggedCrypto('')
const operator = 'o'
const none: Intent = { answers: 1, serial: 0, turn: null }
const release: Release = {
  id: '1'.repeat(64),
  version: '1',
  pieces: '2'.repeat(64),
  bytes: 1,
  k3sVersion: '',
}

/** An active cluster of three servers, to which an image was ordered. Two of them have it. */
function start({ turns, orders, crashes }: LeaseRules): World {
  const charter = charterOf(['a', 'b', 'c'], 'c0', operator)
  const active = activate(grantTo(charter, ['a', 'b', 'c']))
  const plan = orderedPlan(active, false)
  const servers = ['a', 'b'].map((id): Server => ({
    id,
    plan: 0,
    ended: 0,
    intent: none,
    heard: undefined,
    told: undefined,
    state: 'ready',
  }))
  return { plans: [plan], servers, budget: { turns, orders, crashes }, broken: undefined }
}

function child(parent: ClusterPlan, change: Omit<RolloutChange, 'assignments' | 'generation'>): ClusterPlan {
  const { header, body } = parent
  const generation = header.generation + 1
  const rollout = changedRollout(rolloutOf(body), { ...change, assignments: body.assignments, generation })
  const evidence = [...(change.request === undefined ? [] : [change.request]), ...(change.over ?? [])]
  return nextPlan(parent, {}, { rollout, passes: [], evidence })
}

function orderedPlan(parent: ClusterPlan, isPaused: boolean): ClusterPlan {
  const { serial } = rolloutOf(parent.body)
  const pace = { workers: 1, isShare: false, window: null, check: '' }
  const settings = { image: release, config: null, pace, isPaused, without: [] }
  const { generation } = parent.header
  const statement = {
    kind: 'rollout',
    ...aboutOf(parent),
    serial: serial + 1,
    generation,
    ...settings,
  } as const
  return child(parent, { request: { ...signed(operator, statement), statement } })
}

const made = new WeakMap<ClusterPlan, Map<string, ClusterPlan>>()

/** The same plan is the same object, so that the judge knows it: most states share their plans. */
function once(parent: ClusterPlan, label: string, make: () => ClusterPlan): ClusterPlan {
  const children = made.get(parent) ?? new Map<string, ClusterPlan>()
  made.set(parent, children)
  const plan = children.get(label) ?? make()
  children.set(label, plan)
  return plan
}

function isSafe(rules: LeaseRules, parent: ClusterPlan, plan: ClusterPlan): boolean {
  return rules.without === 'judge' || judge(parent, planHash(parent.header, crypto), plan, crypto).ok
}

/** What the voters may certify next: a lease for anybody, the end of leases that their machines gave back, an order. */
function* decisions(rules: LeaseRules, world: World): Generator<Step<World>> {
  const { plans, servers, budget } = world
  const parent = plans.at(-1) as ClusterPlan
  const { turns, isPaused } = rolloutOf(parent.body)
  const certify = (plan: ClusterPlan, spent: Partial<World['budget']> = {}): World => ({
    ...world,
    plans: [...plans, plan],
    budget: { ...budget, ...spent },
  })
  for (const { id } of servers) {
    if (budget.turns === 0) break
    const label = `${id} gets a turn`
    const plan = once(parent, label, () => child(parent, { given: [id] }))
    if (isSafe(rules, parent, plan)) yield { label, state: certify(plan, { turns: budget.turns - 1 }) }
  }
  for (const { id, ended } of servers) {
    if (!turns.some(({ nodeId, number }) => nodeId === id && number === ended)) continue
    const label = `the turn of ${id} is over`
    const statement = { kind: 'turn-over', ...aboutOf(parent), turn: ended, fault: '' } as const
    const plan = once(parent, label, () => child(parent, { over: [{ ...signed(id, statement), statement }] }))
    if (isSafe(rules, parent, plan)) yield { label, state: certify(plan) }
  }
  if (budget.orders === 0) return
  const label = isPaused ? 'the operator goes on' : 'the operator pauses'
  const plan = once(parent, label, () => orderedPlan(parent, !isPaused))
  yield { label, state: certify(plan, { orders: budget.orders - 1 }) }
}

function* steps(rules: LeaseRules, world: World, index: number): Generator<Step<World>> {
  const server = world.servers[index] as Server
  const { id, plan, intent, told, heard, state } = server
  const become = (to: Partial<Server>): World => changed(world, index, to)
  const restarted = { intent: none, heard: undefined, told: undefined } as const
  if (plan < world.plans.length - 1) yield { label: `${id} learns a plan`, state: become({ plan: plan + 1 }) }
  yield { label: `${id} takes its turn`, state: become(settled(rules, world, server, { canGo: true })) }
  // The others cannot miss it now, or could not for too long.
  for (const isLate of [false, true])
    yield { label: `${id} waits`, state: become(settled(rules, world, server, { canGo: false, isLate })) }
  yield {
    label: `${id} is held`,
    state: become(settled(rules, world, server, { canGo: true, detail: heldBy })),
  }
  if (told !== undefined)
    yield { label: `${id} hears its system`, state: become({ heard: told, told: undefined }) }
  const word: Word = { ...intent, turn: state === 'ready' ? intent.turn : null, state: toldAs(rules, state) }
  if (told === undefined && JSON.stringify(word) !== JSON.stringify(heard) && state !== 'leaving')
    yield { label: `the system of ${id} answers`, state: become({ told: word }) }
  const acts = (told ?? heard)?.turn ?? null
  if (state === 'ready' && acts !== null) {
    const isFree = world.servers.every((one) => one === server || !isDown(one))
    const broken = isFree ? undefined : `S24: ${id} restarts while another server does`
    yield { label: `${id} restarts`, state: { ...become({ state: 'leaving' }), broken } }
  }
  if (state === 'leaving')
    yield { label: `${id} is on trial`, state: become({ ...restarted, state: 'trial' }) }
  if (state === 'trial') yield { label: `${id} is well`, state: become({ state: 'done' }) }
  if (world.budget.crashes === 0) return
  const budget = { ...world.budget, crashes: world.budget.crashes - 1 }
  const after = state === 'leaving' ? 'trial' : state
  yield { label: `${id} loses power`, state: { ...become({ ...restarted, state: after }), budget } }
}

/** What the core of a server does with its lease: `Releases` without views and time. */
function settled(
  rules: LeaseRules,
  world: World,
  server: Server,
  {
    canGo,
    isLate = false,
    detail = '',
  }: { readonly canGo: boolean; readonly isLate?: boolean; readonly detail?: string },
): Partial<Server> {
  const { body } = world.plans[server.plan] as ClusterPlan
  const rollout: Rollout = rolloutOf(body)
  const { id, heard, told, ended, intent } = server
  const turn = rollout.turns.find(({ nodeId }) => nodeId === id)?.number
  const report = heard && { ...heard, detail, check: null }
  const allowedIn = rules.without === 'answered-intents' ? -1 : 0
  const step =
    turn === undefined || turn === ended
      ? undefined
      : stepWith({ rollout, report, allowedIn, phase: 'k3s-ready', canGo, isLate })
  const wanted = { serial: rollout.serial, turn: step?.kind === 'go' ? (turn ?? null) : null }
  const after = { ended: step?.kind === 'over' ? (turn ?? ended) : ended }
  if (wanted.serial === intent.serial && wanted.turn === intent.turn) return after
  if (wanted.turn === null) return { ...after, intent: { ...wanted, answers: 1 } }
  const outdated = (word: Word | undefined): Word | undefined => word && { ...word, answers: 0 }
  return { ...after, intent: { ...wanted, answers: 0 }, heard: outdated(heard), told: outdated(told) }
}

function toldAs({ without }: LeaseRules, state: Server['state']): ReleaseState {
  if (state === 'leaving') return 'ready'
  return state === 'trial' && without === 'trial-keeps-turn' ? 'done' : state
}

function isDown({ state }: Server): boolean {
  return state === 'leaving' || state === 'trial'
}

function changed(world: World, index: number, to: Partial<Server>): World {
  return { ...world, servers: world.servers.with(index, { ...(world.servers[index] as Server), ...to }) }
}

export function turnMachine(rules: LeaseRules): Explored<World> {
  return {
    start: start(rules),
    key: ({ plans, servers, budget }) =>
      JSON.stringify([
        plans.map(({ body }) => [rolloutOf(body).turns, rolloutOf(body).isPaused]),
        servers.map((one) => Object.values({ ...one, heard: one.heard ?? 0, told: one.told ?? 0 })),
        budget,
      ]),
    violation: ({ broken }) => broken,
    *next(world) {
      yield* decisions(rules, world)
      for (const index of world.servers.keys()) yield* steps(rules, world, index)
    },
  }
}
