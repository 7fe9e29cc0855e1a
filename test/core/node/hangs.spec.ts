// Proves when a node kills its k3s, over hours of polls: with backoff, and never one that only waits.
import { expect, it } from 'vitest'
import type { Chain } from '../../../src/core/consensus/chain.ts'
import type { K3sObservation, K3sStep } from '../../../src/core/k3s/types.ts'
import type { MemberRecord, MemberView } from '../../../src/core/model/member.ts'
import { Execution } from '../../../src/core/node/execution.ts'
import { HangTimer } from '../../../src/core/node/hang-timer.ts'
import { after, blank, member, planOf, recordOf, secrets } from '../k3s/support.ts'

const three = ['n1', 'n2', 'n3']
const voting = { ready: true, members: three.map((id) => member(id)) }

/** Polls n1 every minute for four hours. `kills` are minutes, and `said` has an entry for each. */
function play(
  servers: readonly string[],
  ready: readonly string[],
  seen: (minute: number) => Partial<K3sObservation>,
  peer: Partial<MemberRecord> = {},
) {
  const { header, body } = planOf({ phase: 'active', generation: 2 }, servers)
  // n0 is a server with a lower id than n1.
  const lower = servers.includes('n0')
    ? [{ ...body.assignments[0]!, nodeId: 'n0', address4: '10.144.0.9' }]
    : []
  const plan = { header, body: { ...body, assignments: [...lower, ...body.assignments] } }
  const hasEtcdData = servers.includes('n1')
  const execution = new Execution(recordOf(plan, { secrets, ready: true, memberId: 'a1' }), 'b0', 0)
  const members = ready.map((nodeId) => ({
    liveness: 'alive',
    record: {
      nodeId,
      phase: 'k3s-ready',
      note: '',
      etcd: [],
      specKeys: {},
      facts: {},
      endpoints: [],
      plan: plan.header,
      ...peer,
    },
  })) as unknown as MemberView[]
  const around = {
    ...{
      self: 'n1',
      own: {} as MemberRecord,
      overlayUp: true,
      initialised: undefined,
      connected: ready,
      barred: [],
    },
    chain: { newest: { plan }, headers: [{ header: plan.header }] } as unknown as Chain,
    view: { self: 'n1', members },
  }
  const kills: number[] = []
  const said: Pick<MemberRecord, 'phase' | 'note'>[] = []
  let started: K3sStep | undefined
  for (let minute = -1; minute < 240; minute++) {
    const now = (minute + 1) * 60_000
    execution.polled(after(started, { hasEtcdData, ...(started && seen(minute)) }), 2, now)
    const step = execution.decide(around, now).decision?.steps[0]
    const { phase, note } = execution.decision!
    if (minute >= 0) said.push({ phase, note })
    if (step === undefined) continue
    if (step.kind === 'kill') kills.push(minute)
    else started = step
    execution.result({ kind: 'done', step: step.kind }, now)
  }
  expect(execution.decision?.say.lost).toBeUndefined()
  return { kills, said, message: execution.decision?.condition.message }
}

it.each([
  ['the only server', ['n1'], [], 'etcd has no quorum without it'],
  ['a server without a spare', three, ['n2', 'n3'], 'no worker can take its place'],
  ['a server whose hang has cost the quorum', three, ['n2'], 'etcd has no quorum without it'],
  ['a worker', ['n2'], ['n2'], 'k3s is not responding after 8 restarts'],
])('restarts %s with backoff, and says why nothing else happens', (_, servers, ready, text) => {
  const { kills, message } = play(servers, ready, () => ({ hung: 'k3s' }))
  expect(kills).toEqual([2, 7, 15, 30, 58, 113, 174, 235])
  expect(message).toContain(text)
})

it('forgets its restarts once k3s has been healthy for a while', () => {
  expect(play(['n1'], [], (at) => (at % 100 < 3 ? { hung: 'k3s' } : { ready: true })).kills).toEqual([
    2, 102, 202,
  ])
})

it('gives each start twice the time of the one before', () => {
  expect(play(three, ['n2', 'n3'], () => ({})).kills).toEqual([30, 91, 212])
})

it.each<readonly [string, readonly string[], Parameters<typeof play>[2]]>([
  ['waits for a quorum', [], () => ({})],
  ['starts in 25 minutes', ['n2', 'n3'], (at) => (at < 25 ? {} : voting)],
  ['answers now and then', ['n2', 'n3'], (at) => (at % 3 === 0 ? voting : { hung: 'k3s' })],
  ['keeps crashing', ['n2', 'n3'], () => ({ crashLooping: true })],
  ['waits for a frozen disk', ['n2', 'n3'], () => ({ hung: 'disk' })],
  ['etcd needs for its quorum', ['n2'], () => ({ ...voting, hung: 'containerd' })],
  ['belongs to another cluster', ['n2', 'n3'], () => ({ hung: 'k3s', caHash: 'b'.repeat(64) })],
])('never kills a k3s that %s', (_, ready, seen) => {
  expect(play(three, ready, seen).kills).toEqual([])
})

it('a hung server never says that it is ready, but others count on its etcd member until its turn', () => {
  const seen = () => ({ ...voting, hung: 'containerd' as const })
  const waiting = play(three, ['n2'], seen).said.slice(1)
  expect(new Set(waiting.map(({ phase }) => phase))).toEqual(new Set(['k3s-joining']))
  const { kills, said } = play(three, ['n2', 'n3'], seen, waiting.at(-1))
  expect(kills[0]).toBe(2)
  expect(play(['n0', 'n1', 'n2'], ['n0', 'n2'], seen, waiting.at(-1)).kills).toEqual([])
  expect(play(three, ['n2', 'n3'], seen, said[2]).kills).toEqual([])
})

it('does not wait for a server with outdated flags, which waits for it', () => {
  const seen = () => ({ ...voting, hung: 'containerd' as const })
  expect(play(['n0', 'n1', 'n2'], ['n0', 'n2'], seen, { phase: 'k3s-outdated' }).kills[0]).toBe(2)
})

const context = { deadAfterMs: 300_000, couldBeReady: true }

it('reports nothing before 30 seconds of unbroken silence', () => {
  const timer = new HangTimer()
  const reported = [0, 5, 10, 39, 40].filter((second) => {
    timer.polled({ ...blank, ready: true, ...(second !== 5 && { hung: 'kubelet' }) }, context, second * 1_000)
    return timer.hang !== undefined
  })
  expect(reported).toEqual([40])
})

it.each([
  [{ unseen: 'timed out', isStuck: true }, true],
  [{ unseen: 'EMFILE' }, undefined],
])('gives up a server for polls that fail only if they are stuck: %o', (seen, isLasting) => {
  const timer = new HangTimer()
  for (const now of [0, 3_600_000]) timer.polled(seen, context, now)
  expect(timer.hang?.isLasting).toBe(isLasting)
})
