// Proves that every machine says who is next in a roll-out and what that waits for, and what to do where nobody goes on
// by itself: in the status, in `why`, and in the conditions.
import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../src/core/model/ids.ts'
import type { ShownRelease, RolloutSettings } from '../../../src/core/model/rollout.ts'
import { rolloutOf, writeCheck, writeShown } from '../../../src/core/model/rollout.ts'
import type { RolloutSummary } from '../../../src/core/status/rollout.ts'
import { ownRollout } from '../../../src/core/status/rollout-machine.ts'
import { rebootHint } from '../../../src/core/status/phrases.ts'
import { rolloutSummary } from '../../../src/core/status/rollout.ts'
import { why } from '../../../src/core/status/why.ts'
import { Site, node, nodes, operatorKey } from '../planner/site.ts'
import { condition, inputOf, statusOf } from './support.ts'

const release = { id: 'b1'.repeat(32), version: '0.3.0', pieces: 'b2'.repeat(32), bytes: 1, k3sVersion: '' }
const settings: RolloutSettings = {
  image: release,
  config: null,
  pace: { workers: 1, isShare: false, window: null, check: '' },
  isPaused: false,
  without: [],
}

/** Three servers and two workers that have an order; all of them `ready` at first. */
class Rolling extends Site {
  constructor(change: Partial<RolloutSettings> = {}) {
    super(5, { controlPlane: 3 })
    for (const id of nodes(5)) this.set(id, { phase: 'k3s-ready' })
    this.born().settle()
    const { generation } = this.certified().plan.header
    this.say(operatorKey, { kind: 'rollout', ...this.base(), serial: 1, generation, ...settings, ...change })
    this.settle()
    for (const id of nodes(5)) this.show(id, 'ready')
  }

  show(id: NodeId, state: ShownRelease['state'], detail = ''): void {
    this.set(id, { specKeys: { rollout: writeShown({ serial: 1, state, detail }) } })
  }

  /** The machine that has the turn. */
  get turn(): NodeId {
    return rolloutOf(this.certified().plan.body).turns[0]!.nodeId
  }

  end(fault = ''): void {
    const { nodeId, number } = rolloutOf(this.certified().plan.body).turns[0]!
    this.show(nodeId, fault === '' ? 'done' : 'refused', fault)
    this.say(nodeId, { kind: 'turn-over', ...this.base(), turn: number, fault })
    this.settle()
  }

  name(id: NodeId): string {
    return this.certified().plan.body.assignments.find(({ nodeId }) => nodeId === id)!.name
  }

  get news(): RolloutSummary {
    return rolloutSummary(inputOf(this))
  }

  get workers(): readonly NodeId[] {
    return nodes(5).filter((id) => !this.servers().includes(id))
  }
}

it('names the machine that restarts, and the next one', () => {
  const site = new Rolling()
  site.settle()
  const first = site.turn
  expect(site.servers()).toContain(first)
  const { state, message, machines } = site.news
  expect(state).toBe('going')
  const next = site.name(machines.find(({ progress }) => progress === 'ready')!.nodeId)
  expect(message).toBe(
    `Rolling out image 0.3.0. Next: ${next}. Waiting until ${site.name(first)} has rebooted.`,
  )
  expect(machines.find(({ nodeId }) => nodeId === first)?.progress).toBe('restarting')
  const own = ownRollout(inputOf(site))
  expect(own).toMatchObject({ brings: 'image 0.3.0', progress: first === node(1) ? 'restarting' : 'ready' })
  while (rolloutOf(site.certified().plan.body).turns.length > 0) site.end()
  expect(site.news).toMatchObject({
    state: 'done',
    reason: 'Done',
    message: 'All nodes run image 0.3.0.',
  })
})

describe('what a roll-out waits for', () => {
  it.each<readonly [string, Partial<RolloutSettings>, (site: Rolling) => void, string]>([
    [
      'the window',
      { pace: { ...settings.pace, window: { from: 1_320, until: 240 } } },
      (site) => (site.clock = 12 * 3_600),
      'Waiting for the reboot window at 22:00 UTC.',
    ],
    [
      'the check',
      { pace: { ...settings.pace, check: 'false' } },
      () => undefined,
      'Waiting for the pre-reboot check on $0.',
    ],
    [
      'a check that fails',
      { pace: { ...settings.pace, check: 'false' } },
      (site) => {
        const { since } = rolloutOf(site.certified().plan.body)
        const check = writeCheck({ since, passed: false, detail: 'no answer' })
        const rollout = writeShown({ serial: 1, state: 'ready', detail: '' })
        site.set(site.servers()[0]!, { specKeys: { rollout, check } })
      },
      'Waiting for the pre-reboot check on $0, which fails: no answer.',
    ],
    [
      'a server that is not well',
      {},
      (site) => {
        site.show(site.servers()[0]!, 'getting')
        site.set(site.servers()[0]!, { phase: 'k3s-starting' })
      },
      "Waiting until $0 is ready: rebooting another server would put etcd's quorum at risk.",
    ],
    [
      'the image itself',
      {},
      (site) => {
        for (const id of nodes(5)) site.show(id, 'getting', '40 %')
      },
      'Rolling out image 0.3.0. Waiting until one of $1, $2, $0 has downloaded it.',
    ],
  ])('is %s', (_, change, edit, expected) => {
    const site = new Rolling(change)
    edit(site)
    site.settle()
    const named = expected.replaceAll(/\$(\d)/g, (__, index: string) =>
      site.name(site.servers()[Number(index)]!),
    )
    const { message } = rolloutSummary({ ...inputOf(site), clock: site.clock })
    expect(message.replace(/^Rolling out image 0\.3\.0\. Next: \S+\. /, '')).toBe(named)
  })
})

describe('a failure', () => {
  const site = new Rolling()
  site.settle()
  const failed = site.name(site.turn)
  site.end('k3s did not become ready.')
  const input = inputOf(site)

  it('is told with the reason and the next commands', () => {
    expect(condition(input, 'RolledOut')).toMatchObject({
      status: 'false',
      reason: 'Halted',
      message: `The rollout of image 0.3.0 is halted. It failed on ${failed}: k3s did not become ready.`,
      hint: expect.stringContaining(`\`muster rollout resume --without ${failed} --operator-key FILE\``),
    })
  })

  it('is what the node waits for', () => {
    const status = statusOf(input)
    expect(status.waiting).toMatchObject([{ for: 'roll-out', have: 0, need: 5 }])
    const lines = why(status, input.now).filter((line) => line.includes('rollout'))
    expect(lines).toEqual([
      expect.stringContaining('cancel with `muster rollout abort --operator-key FILE`.'),
    ])
  })
})

it('says nothing where nothing is ordered', () => {
  const site = new Site(3, {}).born()
  expect(condition(inputOf(site), 'RolledOut')).toMatchObject({ status: 'true', hint: '' })
  expect(statusOf(inputOf(site)).waiting.filter((wait) => wait.for === 'roll-out')).toEqual([])
})

it('names machines that are off, that cannot have it, and that somebody else upgrades', () => {
  const site = new Rolling()
  for (const id of site.servers()) site.show(id, 'done')
  const [one, two] = site.workers as [NodeId, NodeId]
  site.show(one, 'foreign')
  site.set(two, { liveness: 'dead', since: site.now })
  expect(site.news).toMatchObject({
    state: 'done',
    message: `The other nodes run image 0.3.0. ${site.name(two)} is offline and will be updated when back online. ${site.name(one)} is skipped: not installed from a muster image.`,
  })
  site.set(two, { liveness: 'alive', since: site.now })
  site.show(two, 'unable', 'no room.')
  expect(site.news).toMatchObject({
    state: 'done',
    reason: 'SomeCannot',
    message: expect.stringContaining(`${site.name(two)} failed: no room.`),
  })
  site.show(site.servers()[0]!, 'unable', 'no room')
  site.show(two, 'ready')
  expect(site.news).toMatchObject({
    state: 'waiting',
    reason: 'ServerCannot',
    hint: expect.stringContaining(`--without ${site.name(site.servers()[0]!)}`),
  })
})

it('does not say of a machine that gave its turn back that it lacks the image', () => {
  const site = new Rolling()
  for (const id of site.servers()) site.show(id, 'done')
  site.show(site.servers()[0]!, 'resting')
  const name = site.name(site.servers()[0]!)
  expect(site.news).toMatchObject({
    state: 'going',
    reason: 'TurnUnused',
    message: `Rolling out image 0.3.0. Next: ${name}. Waiting to retry: ${name} could not reboot at the last attempt.`,
  })
})

it('asks for no action while a node is down for its reboot', () => {
  const site = new Rolling()
  site.settle()
  const down = site.plan!.body.assignments.filter(({ nodeId }) => nodeId === site.turn)
  const other = site.plan!.body.assignments.filter(({ nodeId }) => nodeId !== site.turn)
  const input = inputOf(site)
  const { since } = input.view.members.find(({ record }) => record.nodeId === site.turn)!
  expect(rebootHint({ ...input, now: since + 1_000 }, down)).toContain('is rebooting for a rollout')
  expect(rebootHint({ ...input, now: since + 3_600_000 }, down)).toBeUndefined()
  expect(rebootHint({ ...input, now: since + 1_000 }, other)).toBeUndefined()
})
