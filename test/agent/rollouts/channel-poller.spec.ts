// Proves what the node that polls a channel offers, and when it downloads for the others.
import { describe, expect, it } from 'vitest'
import { ChannelPoller } from '../../../src/agent/features/rollouts/channel-poller.ts'
import type { RolloutItem, RolloutResource } from '../../../src/api/resources.ts'
import type { PublishedImage } from '../../../src/components/registry.ts'
import type { ChannelReport } from '../../../src/core/input.ts'
import type { Release, Rollout } from '../../../src/core/model/rollout.ts'
import { rolloutOf } from '../../../src/core/model/rollout.ts'
import { MusterError } from '../../../src/errors/index.ts'
import { machine } from '../../cli/fake-site.ts'
import { runControllers } from '../../support/controllers.ts'
import { VirtualTime } from '../../support/virtual-time.ts'
import { imageSetId, imageSetSuffix } from '../../../src/system/image-set-id.ts'
import { Refusal } from '../../../src/system/refusal.ts'

const key = 'a1'.repeat(32)
const channel = { reference: 'oci:a.example/os:stable', key, intervalSeconds: 60, after: '' }
const signature = new Uint8Array(64)
const followed = { signature, request: { serial: 1, image: null } }
const imageOf = (version: string): Release => ({
  id: version,
  version,
  pieces: version,
  bytes: 1,
  k3sVersion: '',
})

class Rig {
  readonly time = new VirtualTime()
  rollout: Rollout = { ...rolloutOf({}), image: imageOf('1'), channel, since: 7 }
  items: readonly RolloutItem[] = [machine('h1'), machine('h2')]
  isPoller = true
  isCutOff = false
  /** What the tag points to. */
  tagged: Partial<PublishedImage> | Error = { image: imageOf('2') }
  reference = ''
  opened = 0
  closed = 0
  report: ChannelReport = {}
  readonly poller = new ChannelPoller({
    situation: () => this,
    isCutOff: () => this.isCutOff,
    progress: () => ({ serial: 1, applied: 1, items: this.items }) as RolloutResource,
    open: async (reference) => this.#open(reference),
    report: (report) => (this.report = report),
    logger: { warn: () => undefined },
    time: this.time,
  })

  async start(): Promise<this> {
    runControllers([this.poller], this.time)
    await this.time.pass(10_000)
    return this
  }

  #open(reference: string): PublishedImage {
    this.reference = reference
    const { tagged } = this
    if (tagged instanceof Error) throw tagged
    const image = tagged.image ?? imageOf('2')
    this.opened += 1
    return {
      image,
      signature,
      key,
      architecture: 'x86_64',
      rootBytes: 1,
      pinned: '',
      isCurrent: async () => this.tagged === tagged,
      read: async () => Buffer.from(image.version),
      close: async () => void (this.closed += 1),
      ...tagged,
    }
  }
}

describe('the poller', () => {
  it('offers a newer image, opens it once, and lets go when another node polls', async () => {
    const rig = await new Rig().start()
    await rig.time.pass(300_000)
    expect(rig.report.offer).toEqual({ since: 7, image: imageOf('2'), signature })
    rig.isPoller = false
    await rig.time.pass(5_000)
    expect([rig.report, rig.opened, rig.closed]).toEqual([{}, 1, 1])
  })

  const failures = [{ nodeId: machine('h2').nodeId, fault: 'no network', since: 7 }]
  it.each<[string, Partial<PublishedImage>, Partial<Rollout>]>([
    ['another image key', { key: 'b1'.repeat(32) }, {}],
    ['it is for aarch64', { architecture: 'aarch64' }, {}],
    ['are smaller', { rootBytes: 2 ** 40 }, {}],
    ['not newer than 3', {}, { image: imageOf('3') }],
    ['paused', {}, { isPaused: true }],
    ['a configuration has failed', {}, { config: imageOf('c'), failures }],
  ])('offers nothing, and says: %s', async (words, tagged, rollout) => {
    const rig = new Rig()
    rig.tagged = tagged
    rig.rollout = { ...rig.rollout, ...rollout }
    expect((await rig.start()).report).toEqual({
      shown: expect.objectContaining({ isReached: true, message: expect.stringMatching(words) }),
    })
  })

  it("opens the digest to which the Rollout object's tag was resolved, and offers nothing while it is suspended", async () => {
    const choice = {
      id: 'c',
      reference: channel.reference,
      resolved: { image: '', digest: 'sha256:1', id: '2' },
      isSuspended: true,
    }
    const rig = Object.assign(new Rig(), { choice })
    rig.rollout = { ...rig.rollout, channel: { ...channel, isDelegated: true } }
    expect((await rig.start()).report).not.toHaveProperty('offer')
    choice.isSuspended = false
    rig.tagged = { image: imageOf('3') }
    await rig.time.pass(600_000)
    expect([rig.reference, rig.opened, rig.report.offer?.image.version]).toEqual([
      `${channel.reference}@sha256:1`,
      1,
      '2',
    ])
  })

  it("keeps the Rollout object's image a set when only one architecture is left", async () => {
    const resolved = {
      image: '',
      digest: '',
      id: imageSetId(() => 'a'.repeat(64)),
    }
    const rig = await Object.assign(new Rig(), { choice: { id: 'c', resolved } }).start()
    expect(rig.reference).toBe(channel.reference + imageSetSuffix)
  })

  it('withdraws its offer, and has the next node poll, while it cannot read the Rollout object', async () => {
    const rig = await new Rig().start()
    rig.isCutOff = true
    await rig.time.pass(5_000)
    expect(rig.report).toEqual({
      shown: { isReached: false, message: expect.stringContaining('cannot read') },
    })
  })

  it('reports a registry that it cannot reach, and recovers', async () => {
    const rig = new Rig()
    rig.tagged = new MusterError('ERR_REGISTRY_UNREACHABLE', { registry: 'a.example', detail: 'no route' })
    expect((await rig.start()).report.shown).toMatchObject({ isReached: false })
    rig.tagged = {}
    await rig.time.pass(60_000)
    expect(rig.report).toMatchObject({ shown: { isReached: true }, offer: { since: 7 } })
  })

  it('sees within a minute of a rollout that the tag has moved back, and remembers it if the registry fails', async () => {
    const rig = new Rig()
    rig.rollout = { ...rig.rollout, image: imageOf('2'), channel: { ...channel, intervalSeconds: 86_400 } }
    rig.items = [machine('h1', { progress: 'ready' }), machine('h2', { progress: 'restarting' })]
    await rig.start()
    rig.rollout = { ...rig.rollout, turns: [{ nodeId: machine('h2').nodeId, number: 8 }] }
    const down = new MusterError('ERR_REGISTRY_UNREACHABLE', { registry: 'a.example', detail: 'no route' })
    const seen: unknown[] = []
    for (const tagged of [{ image: imageOf('1.5') }, down, { image: imageOf('2') }]) {
      rig.tagged = tagged
      await rig.time.pass(62_000)
      seen.push(rig.report.shown?.movedBackTo)
    }
    expect(seen).toEqual(['1.5', '1.5', undefined])
  })

  it('does not poll before the time that the registry asks for', async () => {
    const rig = new Rig()
    const cause = new Refusal('busy', { statusCode: 503, headers: { 'retry-after': '600' } })
    rig.tagged = new MusterError(
      'ERR_REGISTRY_RESPONSE',
      { registry: 'a.example', detail: 'busy' },
      { cause },
    )
    await rig.start()
    rig.tagged = {}
    await rig.time.pass(500_000)
    expect(rig.report.offer).toBeUndefined()
    await rig.time.pass(110_000)
    expect(rig.report.offer).toBeDefined()
  })

  it('does not wait a day after a poll that came before the network', async () => {
    const rig = new Rig()
    rig.rollout = { ...rig.rollout, channel: { ...channel, intervalSeconds: 86_400 } }
    rig.tagged = new MusterError('ERR_REGISTRY_UNREACHABLE', { registry: 'a.example', detail: 'no route' })
    await rig.start()
    rig.tagged = {}
    await rig.time.pass(20_000)
    expect(rig.report.offer).toBeDefined()
  })

  it('goes on with new credentials after a download has failed with the old ones', async () => {
    const rig = new Rig()
    rig.rollout = { ...rig.rollout, image: imageOf('2'), followed }
    rig.items = []
    rig.tagged = { read: () => Promise.reject(new Error('denied')) }
    await rig.start()
    await expect(rig.poller.fetch('chunk')).rejects.toThrow('denied')
    rig.tagged = {}
    await rig.time.pass(70_000)
    expect([String(await rig.poller.fetch('chunk')), rig.closed]).toEqual(['2', 1])
  })

  it('takes a download over, finishes it although the tag moves, and prefers a peer that has the image', async () => {
    const rig = new Rig()
    rig.rollout = { ...rig.rollout, image: imageOf('2'), followed }
    rig.items = [machine('h1', { progress: 'getting' }), machine('h2', { progress: 'off' })]
    rig.isPoller = false
    await rig.start()
    expect([await rig.poller.fetch('chunk'), rig.opened]).toEqual([undefined, 0])
    rig.isPoller = true
    expect(String(await rig.poller.fetch('chunk'))).toBe('2')
    rig.tagged = { image: imageOf('1') }
    await rig.time.pass(70_000)
    expect([String(await rig.poller.fetch('chunk')), rig.opened, rig.closed]).toEqual(['2', 2, 0])
    rig.items = [machine('h1', { progress: 'getting' }), machine('h2', { progress: 'ready' })]
    expect(await rig.poller.fetch('chunk')).toBeUndefined()
  })
})

it('in a mixed site, the poller offers both images, and downloads the one that no peer has', async () => {
  const rig = new Rig()
  const image = { ...imageOf('2'), id: imageSetId(() => 'c'.repeat(64)) }
  rig.tagged = {
    image,
    architecture: 'all',
    architectureOf: (chunk) => (chunk === 'arm' ? 'aarch64' : 'x86_64'),
  }
  rig.items = [
    machine('h1', { level: 3 }),
    machine('h2', { level: 3 }),
    machine('h3', { level: 3, arch: 'arm64', progress: 'getting' }),
  ]
  await rig.start()
  expect([rig.reference, rig.report.offer?.image]).toEqual([channel.reference + imageSetSuffix, image])
  rig.rollout = { ...rig.rollout, image, followed }
  expect([await rig.poller.fetch('x86'), String(await rig.poller.fetch('arm'))]).toEqual([undefined, '2'])
})
