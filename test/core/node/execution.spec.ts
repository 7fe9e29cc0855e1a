// Proves that a server reports etcd's members only under the plan it saw them under, that failed restarts stay due, how
// long a failed step or a removed member waits, and that nothing counts any more that was seen before k3s went out of
// sight.
import { expect, it } from 'vitest'
import type { Chain } from '../../../src/core/consensus/chain.ts'
import type { EtcdMember, MemberRecord, MembershipView } from '../../../src/core/model/member.ts'
import type { K3sStep } from '../../../src/core/k3s/types.ts'
import { flagsKeyOf } from '../../../src/core/k3s/restart.ts'
import { Execution } from '../../../src/core/node/execution.ts'
import { after, blank, member, planOf, recordOf, secrets } from '../k3s/support.ts'

const members: readonly EtcdMember[] = ['n1', 'n2', 'n3'].map((node) => member(node))

function atGeneration(generation: number, servers?: readonly string[]): Parameters<Execution['decide']>[0] {
  const plan = planOf({ phase: 'active', generation }, servers)
  return {
    self: 'n1',
    chain: { newest: { plan }, headers: [{ header: plan.header }] } as unknown as Chain,
    view: { self: 'n1', members: [] },
    own: {} as MemberRecord,
    overlayUp: true,
    initialised: undefined,
    connected: [],
    barred: [],
  }
}

it('says a list under the plan under which the look began, and no longer when a newer one is there', () => {
  const record = recordOf(planOf({ phase: 'active', generation: 2 }), {
    secrets,
    role: 'server',
    ready: true,
  })
  const execution = new Execution(record, 'b0', 0)
  const seen = after(undefined, { unit: 'running', hasEtcdData: true, caHash: secrets.caHash, members })
  /** A look, after the step before it has ended, that began under this generation. */
  const look = (generation: number): boolean => {
    execution.result({ kind: 'done', step: 'configure' }, 0)
    return execution.observed(seen, generation)
  }
  look(2)
  expect(execution.decide(atGeneration(2), 0).decision?.say.members).toEqual({ generation: 2, members })
  expect(execution.members(planOf({ phase: 'active', generation: 2 }))).toEqual(members)

  look(2)
  expect(execution.decide(atGeneration(3), 1).decision?.say.members).toBeUndefined()
  expect(execution.members(planOf({ phase: 'active', generation: 3 }))).toBeUndefined()

  look(3)
  expect(execution.decide(atGeneration(3), 2).decision?.say.members).toEqual({ generation: 3, members })
  expect(execution.observed(seen, 3)).toBe(false)
  expect(execution.observed(seen, 4)).toBe(true)
})

it('a restart with new flags is due until it has succeeded, also for the next agent', () => {
  const around = atGeneration(2, ['n1'])
  const record = recordOf(around.chain.newest!.plan, { secrets, role: 'server', ready: true, flags: 'old' })
  const execution = new Execution(record, 'b0', 0)
  let now = 0
  let seen = after(undefined, {})
  let stored: unknown = record
  /** Looks, decides and writes down. What is to be done. */
  const look = (afterMs = 10_000): K3sStep | undefined => {
    execution.observed(seen, 2)
    const { effects } = execution.decide(around, (now += afterMs))
    for (const effect of effects) if (effect.kind === 'persist') stored = effect.writes[0]?.value
    return effects.find((effect) => effect.kind === 'k3s')?.step
  }
  const running = { unit: 'running', ready: true, apiAnswers: true, hasEtcdData: true } as const
  const lists = { caHash: secrets.caHash, members: [member('n1')] }
  seen = after(undefined, { ...running, ...lists })
  const configure = look()
  expect(configure).toMatchObject({ kind: 'configure' })
  seen = after(configure, { ...running, ...lists })
  execution.result({ kind: 'done', step: 'configure' }, now)
  expect(look()).toMatchObject({ kind: 'start', restart: true })
  expect(stored).not.toMatchObject({ flags: 'old' })

  execution.result({ kind: 'failed', step: 'start', detail: 'the packet filter is busy' }, now)
  expect(look(0)).toBeUndefined()
  const next = new Execution(stored, 'b1', now)
  next.observed(seen, 2)
  expect(next.decide(around, now + 20_000).effects).toContainEqual(
    expect.objectContaining({ kind: 'k3s', step: expect.objectContaining({ restart: true }) }),
  )

  expect(look()).toMatchObject({ kind: 'start', restart: true })
  expect(stored).toMatchObject({ flags: '' })
  execution.result({ kind: 'done', step: 'start' }, now)
  expect(look()).toBeUndefined()
  expect(stored).toMatchObject({ flags: flagsKeyOf('server', around.chain.newest!.plan.body.spec.k3s) })
})

it('says nothing new between a step and the next look: others count on what it said', () => {
  const around = atGeneration(2, ['n1'])
  const record = recordOf(around.chain.newest!.plan, { secrets, role: 'server', ready: true })
  const execution = new Execution(record, 'b0', 0)
  const running = { unit: 'running', ready: true, apiAnswers: true, hasEtcdData: true } as const
  execution.observed(after(undefined, { ...running, caHash: secrets.caHash, members }), 2)
  expect(execution.decide(around, 0)).toMatchObject({
    decision: { phase: 'k3s-outdated', steps: [{ kind: 'configure' }] },
  })
  execution.result({ kind: 'done', step: 'configure' }, 0)
  expect(execution.decide(around, 1)).toEqual({ effects: [], decision: undefined })
})

it('is rid of its secrets only when the step is over that began after they were forgotten', () => {
  const asWorker = atGeneration(2, ['n2'])
  const { plan } = asWorker.chain.newest!
  const assignments = plan.body.assignments.filter(({ nodeId }) => nodeId !== 'n1')
  const retired = { plan: { ...plan, body: { ...plan.body, assignments } } }
  const out = { ...asWorker, chain: { ...asWorker.chain, newest: retired } as unknown as Chain }
  // A former server: the step that has put its data away knew it as a worker, which needs a password.
  const record = recordOf(plan, { secrets: { ...secrets, serverPassword: '' }, role: 'server' })
  const execution = new Execution(record, 'b0', 0)
  execution.observed(blank, 2)
  expect(execution.isRidOfSecrets).toBe(false)
  expect(execution.decide(out, 0).effects).toMatchObject([
    { kind: 'persist', writes: [{ value: { secrets: null } }] },
    { kind: 'k3s', step: { kind: 'clear' } },
  ])
  expect(execution.isRidOfSecrets).toBe(false)
  execution.result({ kind: 'done', step: 'clear' }, 0)
  expect(execution.isRidOfSecrets).toBe(false)
  execution.observed(blank, 2)
  expect(execution.decide(out, 1).effects).toEqual([])
  expect(execution.isRidOfSecrets).toBe(true)
})

it('waits longer with each failure of a step, but not when something has changed', () => {
  const around = atGeneration(2, ['n1'])
  const record = recordOf(around.chain.newest!.plan, { secrets, role: 'server', ready: true })
  const execution = new Execution(record, 'b0', 0)
  const running = { unit: 'running', ready: true, hasEtcdData: true, caHash: secrets.caHash } as const
  // It no longer takes servers for alive that it has not heard of.
  let now = 60_000
  let changes = 0
  /** Fails each attempt until this time. The seconds before each. */
  const waits = (untilMs: number, surroundings = around, change = {}): number[] => {
    const waited: number[] = []
    const end = now + untilMs
    for (let last = now; now < end; now += 1_000) {
      // The unit's last words change all the time.
      execution.observed(after(undefined, { ...running, ...change, detail: `${++changes}` }), 2)
      const { effects } = execution.decide(surroundings, now)
      if (!effects.some(({ kind }) => kind === 'k3s')) continue
      waited.push((now - last) / 1_000)
      last = now
      execution.result({ kind: 'failed', step: 'configure', detail: 'no space is left' }, now)
    }
    return waited
  }
  expect(waits(1_500_000)).toEqual([0, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 300])
  expect(waits(20_000, around, { apiAnswers: true })).toEqual([0, 4, 8])
  expect(waits(20_000, atGeneration(3, ['n1']), { apiAnswers: true })).toEqual([0, 4, 8])
})

it('counts nothing any more that it saw of a k3s which nobody can look at, and does nothing to it', () => {
  const around = atGeneration(2)
  const record = recordOf(around.chain.newest!.plan, { secrets, role: 'server', ready: true })
  const execution = new Execution(record, 'b0', 0)
  const running = { unit: 'running', ready: true, apiAnswers: true, hasEtcdData: true } as const
  const seen = after(undefined, { ...running, caHash: secrets.caHash, members })
  execution.observed(seen, 2)
  expect(execution.decide(around, 0).decision?.phase).toBe('k3s-outdated')
  execution.result({ kind: 'done', step: 'configure' }, 0)

  expect(execution.observed({ unseen: 'EIO' }, 2)).toBe(true)
  expect(execution.observed({ unseen: 'EIO' }, 2)).toBe(false)
  const blind = execution.decide(around, 1)
  expect(blind).toMatchObject({ effects: [], decision: { phase: 'chartered', steps: [], say: {} } })
  expect(execution.observation).toMatchObject({ unit: 'running', ready: false, detail: 'EIO' })
  expect(execution.members(planOf({ phase: 'active', generation: 2 }))).toBeUndefined()

  expect(execution.observed(seen, 2)).toBe(true)
  expect(execution.decide(around, 2).decision?.phase).toBe('k3s-outdated')
})

it('a server that etcd removed starts anew a minute later, also if its agent restarts meanwhile', () => {
  const plan = planOf({ phase: 'active', generation: 2 })
  const record = recordOf(plan, { secrets, role: 'server', ready: true, memberId: 'a1' })
  const peer = { nodeId: 'n2', etcd: [member('n2'), member('n3')], phase: 'k3s-ready', plan: plan.header }
  const view = { self: 'n1', members: [{ record: { ...peer, specKeys: {} }, liveness: 'alive' }] }
  const around = { ...atGeneration(2), view: view as unknown as MembershipView }
  const removed = { ...after(undefined), unit: 'stopped', hasEtcdData: true, tombstone: true } as const
  const stepAt = (execution: Execution, now: number): string | undefined => {
    execution.observed(removed, 2)
    const { effects } = execution.decide(around, now)
    return effects.find((effect) => effect.kind === 'k3s')?.step.kind
  }
  const first = new Execution(record, 'b0', 0)
  expect(stepAt(first, 1_000)).toBeUndefined()
  expect(first.nextDeadline(20_000)).toBe(61_000)
  expect(stepAt(first, 60_999)).toBeUndefined()
  const second = new Execution(record, 'b1', 60_000)
  expect(stepAt(second, 60_000)).toBeUndefined()
  expect(stepAt(first, 61_000)).toBe('clear')
  expect(stepAt(second, 120_000)).toBe('clear')
})
