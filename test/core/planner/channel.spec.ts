// Proves that a channel brings only newer images of its key, and that a node can check this with or without a plan's parent.
import { describe, expect, it } from 'vitest'
import { advanced, withChannel } from '../../../src/core/model/channel.ts'
import type { ShownChannel, SignedRelease } from '../../../src/core/model/channel.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import type { Release, Rollout, RolloutSettings } from '../../../src/core/model/rollout.ts'
import { rolloutOf, withStickImage, writeShown } from '../../../src/core/model/rollout.ts'
import { pollersOf } from '../../../src/core/planner/channel.ts'
import { childPlan } from '../../../src/core/planner/draft.ts'
import { judge, judgeAlone } from '../../../src/core/planner/judge.ts'
import { judgeSerials } from '../../../src/core/planner/provenance.ts'
import { crypto, node, nodes, operatorKey, signatureOf, signed, Site } from './site.ts'

const imageKey = 'a1'.repeat(32)
const channel = {
  reference: 'oci:registry.example.com/os:stable',
  key: imageKey,
  intervalSeconds: 300,
  after: '',
}

function imageOf(version: string): Release {
  const id = version.padStart(64, '0')
  return { id, version, pieces: id, bytes: 1, k3sVersion: '' }
}

function pushed(version: string, key = imageKey): SignedRelease {
  const image = imageOf(version)
  return { image, signature: new Uint8Array(signatureOf(key, 'muster/release/1', image)) }
}

class FollowingSite extends Site {
  constructor(change: Partial<RolloutSettings> = {}) {
    super(4, { controlPlane: 3 })
    for (const id of nodes(4)) this.set(id, { phase: 'k3s-ready' })
    this.born().settle()
    this.request(change)
  }

  get newest(): ClusterPlan {
    return this.certified().plan
  }

  get rollout(): Rollout {
    return rolloutOf(this.newest.body)
  }

  request(change: Partial<RolloutSettings>): void {
    const { serial, pace } = this.rollout
    const settings = {
      image: imageOf('5'),
      config: null,
      pace,
      isPaused: false,
      without: [],
      channel,
      ...change,
    }
    const { channel: followed, ...rest } = settings
    const about = { ...this.base(), serial: serial + 1, generation: this.newest.header.generation }
    this.say(operatorKey, { kind: 'rollout', ...about, ...rest, ...(followed && { channel: followed }) })
    this.settle()
  }

  offer(release: SignedRelease): string | undefined {
    this.say(node(4), { kind: 'release', ...this.base(), since: this.rollout.since, ...release })
    this.settle()
    return this.rollout.image?.version
  }

  /** The plan that dishonest voters would certify for this image. */
  forge(release: SignedRelease, change: Partial<Rollout> = {}): ClusterPlan {
    const { header, body } = this.newest
    const evidence = [
      signed(node(4), { kind: 'release', ...this.base(), since: this.rollout.since, ...release }),
    ]
    const rollout = { ...advanced(this.rollout, release, header.generation + 1), ...change }
    return childPlan(this.newest, {}, { ...body, evidence, rollout }, crypto)
  }

  accepts(plan: ClusterPlan): { withParent: boolean; alone: boolean } {
    const withParent = judge(this.newest, plan.header.parentHash, plan, crypto).ok
    return { withParent, alone: judgeAlone(plan, crypto).ok }
  }
}

describe('a channel', () => {
  it('brings each newer image under a new serial, and its plans prove that', () => {
    const site = new FollowingSite()
    expect([site.offer(pushed('9')), site.offer(pushed('10'))]).toEqual(['9', '10'])
    expect(site.rollout).toMatchObject({ serial: 3, channel, followed: { request: { serial: 1 } } })
    expect(judgeAlone(site.newest, crypto)).toEqual({ ok: true })
    expect(site.accepts(site.forge(pushed('11')))).toEqual({ withParent: true, alone: true })
    site.request({ image: site.rollout.image, channel: undefined })
    expect(site.offer(pushed('12'))).toBe('10')
    expect(judgeAlone(site.newest, crypto)).toEqual({ ok: true })
  })

  it.each<[string, Partial<RolloutSettings>, SignedRelease]>([
    ['of another signer', {}, pushed('6', operatorKey)],
    ['that is older', {}, pushed('4')],
    ['of the same version', {}, pushed('5')],
    [
      'with other chunks than were signed',
      {},
      { ...pushed('6'), image: { ...imageOf('6'), pieces: imageKey } },
    ],
    ['that failed and was dropped', { image: null, channel: { ...channel, after: '6' } }, pushed('6')],
    ['during a pause', { isPaused: true }, pushed('6')],
    ['to a site that does not follow it', { channel: undefined }, pushed('6')],
  ])('brings no image %s', (_, settings, release) => {
    const site = new FollowingSite(settings)
    expect(site.accepts(site.forge(release))).toEqual({ withParent: false, alone: false })
    site.offer(release)
    expect(site.rollout.serial).toBe(1)
  })

  it('changes no other setting, and does not go back while a node is away', () => {
    const site = new FollowingSite()
    const pace = { ...site.rollout.pace, check: 'true' }
    expect(site.accepts(site.forge(pushed('6'), { pace }))).toEqual({ withParent: false, alone: false })
    site.offer(pushed('8'))
    expect(judgeSerials(site.newest.body, site.forge(pushed('7')).body, crypto)?.reason).toBe('SerialUsed')
    expect(judgeSerials(site.newest.body, site.forge(pushed('9')).body, crypto)).toBeUndefined()
  })

  it('waits for a reboot, stays halted by a failed image, and goes on with a newer one', () => {
    const site = new FollowingSite()
    const server = site.servers()[0]!
    site.offer(pushed('6'))
    site.set(server, { specKeys: { rollout: writeShown({ serial: 2, state: 'ready', detail: '' }) } })
    site.settle()
    expect(site.offer(pushed('7'))).toBe('6')
    site.say(server, {
      kind: 'turn-over',
      ...site.base(),
      turn: site.rollout.turns[0]!.number,
      fault: 'it hangs',
    })
    site.settle()
    site.offer(pushed('6'))
    expect(site.rollout).toMatchObject({ serial: 2, turns: [], failures: [{ fault: 'it hangs' }] })
    expect(site.offer(pushed('7'))).toBe('7')
    expect(site.rollout.failures).toEqual([])
  })

  it('reboots no node into an image from which the tag has moved back, and none into the older one', () => {
    const site = new FollowingSite()
    site.offer(pushed('6'))
    const specKeys = { image: '5 abc - 1', rollout: writeShown({ serial: 2, state: 'ready', detail: '' }) }
    for (const id of nodes(4)) site.set(id, { specKeys })
    const leasesAfter = (poller: number, shown?: ShownChannel): number => {
      site.set(node(poller), { specKeys: withChannel(specKeys, shown) })
      expect(site.offer(pushed('5'))).toBe('6')
      return site.rollout.turns.length
    }
    const [reached, failed] = [
      { isReached: true, message: '' },
      { isReached: false, message: '' },
    ]
    expect(leasesAfter(1)).toBe(0)
    for (const poll of [reached, failed]) expect(leasesAfter(1, { ...poll, movedBackTo: '5' })).toBe(0)
    for (const poller of [2, 3]) expect(leasesAfter(poller, failed)).toBe(0)
    expect(leasesAfter(2, reached)).toBe(1)
  })

  it.each([
    ['while the registry is down', '4', { isReached: false, message: '' }],
    ['for a configuration, wherever the tag is', '5', { isReached: true, message: '', movedBackTo: '4' }],
  ])('lets nodes reboot %s', (_, running, shown) => {
    const site = new FollowingSite({ config: imageOf('c') })
    const rollout = writeShown({ serial: 1, state: 'ready', detail: '' })
    for (const id of nodes(4))
      site.set(id, { specKeys: withChannel({ image: `${running} abc - 1`, rollout }, shown) })
    site.settle()
    expect(site.rollout.turns).toHaveLength(1)
  })

  it('is polled by the first online node, and by the next one if that cannot reach it', () => {
    const site = new FollowingSite()
    const image = '5 abc - 1'
    for (const id of nodes(4)) site.set(id, { specKeys: { image } })
    const pollers = (dead = ''): readonly string[] => {
      const view = site.view()
      const members = view.members.filter(({ record }) => record.nodeId !== dead)
      return pollersOf(site.newest.body, { ...view, members }).map(({ nodeId }) => nodeId)
    }
    expect([pollers(), pollers(node(1))]).toEqual([[node(1)], [node(2)]])
    site.set(node(1), { specKeys: { image, channel: 'failed no route' } })
    expect(pollers()).toEqual(nodes(2))
    for (const id of nodes(4)) site.set(id, { specKeys: { image, channel: 'failed no route' } })
    expect(pollers()).toEqual(nodes(3))
  })
})

it("a stick's image ends a delegation, which would hold it, but not a channel", () => {
  const left = [{ ...channel, isDelegated: true }, channel].map(
    (one) => withStickImage({ ...rolloutOf({}), channel: one }, imageOf('6')).channel,
  )
  expect(left).toEqual([undefined, channel])
})
