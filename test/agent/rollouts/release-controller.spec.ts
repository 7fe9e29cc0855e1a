// Proves what a machine does for a roll-out: it gets the release ready once, restarts by its turn alone, stops when the
// turn is taken back at any moment, and goes on where it was when its process dies at any moment.
import { describe, expect, it } from 'vitest'
import { drainMsDefault } from '../../../src/agent/features/nodes/drain.ts'
import type { SystemIntent } from '../../../src/core/model/rollout.ts'
import { MusterError } from '../../../src/errors/index.ts'
import { underWay } from '../../support/operations.ts'
import { image, newDisk, Rig } from './rig.ts'

const other = { ...image, id: 'c1'.repeat(32), version: '3' }

describe('a release', () => {
  it('is got from the machines that have it, once, and told in steps of ten percent', async () => {
    const rig = new Rig()
    rig.sites = { m1: 8, m2: 20 }
    rig.want()
    await rig.time.pass(60_000)
    const steps = Array.from({ length: 10 }, (_, index) => `getting ${(index + 1) * 10} %`)
    expect(rig.told).toEqual(['getting', ...steps, 'ready'])
    expect(rig.reports.every(({ answers }) => answers === 1)).toBe(true)
    expect(new Set(rig.fetched)).toEqual(new Set(['m1', 'm2']))
    rig.want({ serial: 2 })
    await rig.time.pass(3_600_000)
    expect(rig.last).toMatchObject({ serial: 2, state: 'ready', turn: null })
    expect(rig.attempts).toBe(1)
    expect(rig.restarts).toEqual([])
  })

  it('for which there is no room is told as such, and tried less and less often', async () => {
    const rig = new Rig()
    rig.fault = new MusterError('ERR_SLOT_TOO_SMALL', { detail: 'it has 9 bytes, slot b has 8' })
    rig.want()
    await rig.time.pass(3_600_000)
    expect(rig.told).toEqual([
      'getting',
      'unable The image does not fit into its slot: it has 9 bytes, slot b has 8.',
    ])
    expect(rig.attempts).toBeGreaterThan(6)
    expect(rig.attempts).toBeLessThan(15)
    rig.fault = undefined
    await rig.time.pass(700_000)
    expect(rig.last?.state).toBe('ready')
  })

  it('whose sources vanish is waited for, says so, and comes with the next machine that has it', async () => {
    const rig = new Rig()
    rig.sites = { m1: 8, m2: 'silent' }
    rig.want()
    await rig.time.pass(120_000)
    expect(rig.last).toMatchObject({
      state: 'getting',
      detail: 'none of the 2 connected nodes is sending the next chunk',
    })
    rig.want({ sources: [] })
    await rig.time.pass(3_600_000)
    expect(rig.last).toMatchObject({ state: 'getting', detail: 'no connected node has it' })
    rig.sites = { m3: 20 }
    rig.want({ sources: ['m3'] })
    await rig.time.pass(10_000)
    expect(rig.last?.state).toBe('ready')
  })

  it('waits for its share of a busy machine', async () => {
    const rig = new Rig()
    rig.sites = { m1: 'busy' }
    rig.want({ sources: ['m1'] })
    await rig.time.pass(600_000)
    expect(rig.attempts).toBe(1)
    rig.sites = { m1: 20 }
    await rig.time.pass(60_000)
    expect(rig.last?.state).toBe('ready')
  })

  it('gives way to another one at once', async () => {
    const rig = new Rig()
    rig.want()
    await rig.time.pass(2_000)
    rig.want({ serial: 2, image: other })
    await rig.time.pass(60_000)
    expect([...rig.disk.prepared]).toEqual([other.id])
    expect(rig.reports.filter(({ serial }) => serial === 2).at(0)).toMatchObject({
      state: 'getting',
      detail: '',
    })
    rig.want({ serial: 3, image: null })
    await rig.time.pass(1_000)
    expect(rig.last).toMatchObject({ serial: 3, state: 'done' })
  })
})

describe('what a person brings', () => {
  const work = {
    fetch: async () => Uint8Array.of(1),
    onProgress: () => undefined,
    signal: new AbortController().signal,
  }
  const brought = { image: other, config: null }

  it('takes the place of what others send, and stays until there is an order for it', async () => {
    for (const moment of [0, 2_000, 60_000]) {
      const rig = new Rig()
      rig.want()
      await rig.time.pass(moment)
      const received = rig.keeper.receive(brought, work)
      await rig.time.pass(30_000)
      await received
      rig.want({ turn: 7 })
      rig.want({ turn: null, sources: ['m1'] })
      await rig.time.pass(500_000)
      expect([...rig.disk.prepared]).toEqual([other.id])
      const { attempts } = rig
      rig.want({ serial: 2, image: other })
      await rig.time.pass(1_000)
      expect(rig.last).toMatchObject({ serial: 2, state: 'ready' })
      expect(rig.attempts).toBe(attempts)
    }
  })

  it('gives its place back when the order does not come, and at once when not all of it came', async () => {
    const rig = new Rig()
    rig.want()
    const received = rig.keeper.receive(brought, work)
    await rig.time.pass(30_000)
    await received
    await rig.time.pass(700_000)
    expect([...rig.disk.prepared]).toEqual([image.id])
    const gone = new Error('gone')
    const third = { image: { ...image, id: 'd1'.repeat(32) }, config: null }
    const cut = rig.keeper.receive(third, { ...work, fetch: () => Promise.reject(gone) })
    await expect(cut).rejects.toBe(gone)
    await rig.time.pass(100_000)
    expect([...rig.disk.prepared]).toEqual([image.id])
  })

  it('is refused while the machine restarts', async () => {
    const rig = new Rig()
    rig.want({ turn: 7 })
    await rig.time.pass(60_000)
    expect(rig.restarts).toHaveLength(1)
    await expect(rig.keeper.receive(brought, work)).rejects.toMatchObject({ code: 'ERR_ORDER_REFUSED' })
  })
})

describe('a restart', () => {
  const ready = async (): Promise<Rig> => {
    const disk = newDisk()
    disk.prepared.add(image.id)
    const rig = new Rig(disk)
    rig.want()
    await rig.time.pass(1_000)
    return rig
  }

  it('comes after the drain, and is told before', async () => {
    const rig = await ready()
    rig.want({ turn: 7 })
    await rig.time.pass(3_000)
    expect(rig.last).toMatchObject({ state: 'ready', turn: 7 })
    expect([rig.restarts, rig.handOvers]).toEqual([[], []])
    await rig.time.pass(2_000)
    expect(rig.handOvers).toEqual([0])
    expect(rig.restarts).toEqual([{ id: image.id, isAllowed: true }])
    // Nothing is taken back any more, and the core is told so.
    rig.want({ turn: null })
    await rig.time.pass(60_000)
    expect(rig.last).toMatchObject({ turn: 7, answers: rig.wanted?.number })
    expect(rig.restarts).toHaveLength(1)
    rig.stop.abort()
    await rig.runtime.stopped()
  })

  it.each([0, 2_500])('gives way to a hold that comes %i ms into the lease', async (ms) => {
    const rig = await ready()
    rig.want({ turn: 7 })
    await rig.time.pass(ms)
    rig.hold = 'a note'
    await rig.time.pass(600_000)
    expect(rig.last).toMatchObject({ state: 'ready', detail: 'held by a note', turn: null })
    expect([rig.restarts, rig.stays, rig.drained > 0]).toEqual([[], 1, ms > 0])
  })

  it('does not wait for ever for a node that cannot be drained', async () => {
    const rig = await ready()
    rig.drainMs = Number.POSITIVE_INFINITY
    rig.want({ turn: 7 })
    await rig.time.pass(drainMsDefault)
    expect(rig.restarts).toEqual([])
    await rig.time.pass(drainMsDefault)
    expect(rig.restarts).toHaveLength(1)
  })

  it.each<readonly [string, Partial<SystemIntent>]>([
    ['the turn is taken back', { turn: null }],
    ['there is another turn', { turn: 9 }],
    ['something else is rolled out', { turn: null, image: other }],
    ['the roll-out ends', { turn: null, image: null }],
  ])('stops when %s, at any moment before it begins', async (_, change) => {
    let stopped = 0
    for (let moment = 0; moment <= 5_000; moment += 50) {
      const rig = await ready()
      rig.want({ turn: 7 })
      await rig.time.pass(moment)
      const hadRestarted = rig.restarts.length > 0
      rig.want(change)
      await rig.time.pass(60_000)
      if (hadRestarted) {
        expect(rig.last?.turn).toBe(7)
        continue
      }
      stopped += 1
      expect(rig.restarts).toEqual(change.turn === 9 ? [{ id: image.id, isAllowed: true }] : [])
      expect(rig.last).toMatchObject({ turn: change.turn, answers: rig.wanted?.number })
    }
    expect(stopped).toBeGreaterThan(60)
    expect(stopped).toBeLessThan(100)
  })

  it('that fails leaves the turn to others for a while, and lets pods come again', async () => {
    const rig = await ready()
    rig.restartFault = new MusterError('ERR_DISK', { disk: '/dev/vda', detail: 'EIO' })
    rig.want({ turn: 7 })
    await rig.time.pass(5_000)
    expect(rig.last).toMatchObject({ state: 'unable', turn: null, detail: 'The disk /dev/vda failed: EIO.' })
    expect(rig.stays).toBe(1)
    rig.want({ turn: null })
    await rig.time.pass(20_000)
    expect(rig.last).toMatchObject({ state: 'ready', turn: null })
    rig.restartFault = undefined
    rig.want({ turn: 12 })
    await rig.time.pass(10_000)
    expect(rig.restarts).toEqual([{ id: image.id, isAllowed: true }])
  })
})

it('a process that dies at any moment is followed by one that goes on where it was', async () => {
  let fetched = 0
  for (let moment = 0; moment <= 12_000; moment += 150) {
    const first = new Rig()
    first.want({ turn: 7 })
    await first.time.pass(moment)
    // Nothing of it runs any more.
    const disk = structuredClone(first.disk)
    const second = new Rig(disk)
    second.want({ turn: 7 })
    await second.time.pass(20_000)
    expect(second.reports[0]?.turn).toBeNull()
    expect(first.restarts.length + second.restarts.length).toBe(1)
    disk.isProven = true
    const third = new Rig(disk)
    third.want({ turn: 7 })
    await third.time.pass(10_000)
    expect(third.told).toEqual(['done'])
    expect(first.fetched.length + second.fetched.length).toBeLessThanOrEqual(21)
    fetched += second.fetched.length
  }
  expect(fetched).toBeGreaterThan(0)
})

it('the end of a trial is told soon, whichever it is', async () => {
  const disk = { ...newDisk(), runs: image.id, isProven: false }
  const rig = new Rig(disk)
  rig.want({ turn: 7 })
  await rig.time.pass(60_000)
  // Another order does not end it: the machine may go back by itself at any moment.
  rig.want({ serial: 2, image: null })
  await rig.time.pass(60_000)
  rig.want({ serial: 3, image })
  await rig.time.pass(60_000)
  expect(new Set(rig.told)).toEqual(new Set(['trial']))
  Object.assign(disk, { runs: '', isProven: true, refused: image.id })
  await rig.time.pass(10_000)
  expect(rig.last).toMatchObject({ state: 'refused', detail: 'it went back', turn: null })
})

it('the check of the operator runs until it succeeds, and its last words are told', async () => {
  const rig = new Rig()
  const ends = [
    async () => ({ exitCode: 1, stdout: 'a\n', stderr: 'warning\n2 volumes are degraded\n' }),
    async () => ({ exitCode: 3, stdout: '', stderr: '' }),
    async () => {
      throw new MusterError('ERR_TIMEOUT', { seconds: 120, detail: '`sh`' })
    },
    async () => ({ exitCode: 0, stdout: 'first\nall is well\n', stderr: '' }),
  ]
  rig.result = () => ends[Math.min(rig.commands.length, ends.length) - 1]!()
  rig.want({ check: { since: 5, command: 'check volumes' } })
  await rig.time.pass(600_000)
  const told = rig.reports.flatMap(({ check }) => check ?? [])
  expect(new Set(told.map(({ detail }) => detail))).toEqual(
    new Set([
      '2 volumes are degraded',
      'exit code 3',
      expect.stringContaining('120') as unknown as string,
      'all is well',
    ]),
  )
  expect(told.at(-1)).toEqual({ since: 5, passed: true, detail: 'all is well' })
  expect(rig.commands).toEqual(Array.from({ length: 4 }, () => 'sh -c check volumes'))
  // Others act on the result: it stays until there is another one.
  rig.want({ check: null })
  await rig.time.pass(60_000)
  expect(rig.last?.check?.passed).toBe(true)
  rig.want({ check: { since: 6, command: 'check volumes' } })
  await rig.time.pass(1_000)
  expect(rig.last?.check?.since).toBe(6)
})

describe('a reboot', () => {
  it.each([
    ['until there is one', 60_000],
    ['for five minutes at most', undefined],
  ])('waits for a backup %s, before the drain', async (_, takenAfterMs) => {
    const rig = new Rig()
    rig.isRolloutWaiting = true
    rig.want({ turn: 1 })
    await rig.time.pass(takenAfterMs ?? 290_000)
    expect([rig.drained, rig.restarts]).toEqual([0, []])
    rig.isRolloutWaiting = takenAfterMs === undefined
    await rig.time.pass(30_000)
    expect(rig.restarts).toEqual([{ id: image.id, isAllowed: true }])
  })
})

it('a node whose pods have stopped working reboots only once they work again', async () => {
  const rig = new Rig()
  rig.podFailure = 'Pods cannot resolve names'
  rig.want({ turn: 1 })
  await rig.time.pass(600_000)
  expect([rig.drained, rig.restarts]).toEqual([0, []])
  expect(rig.reports.at(-1)).toMatchObject({
    state: 'ready',
    detail: `postponed: ${rig.podFailure}`,
    turn: 1,
  })
  rig.podFailure = undefined
  await rig.time.pass(30_000)
  expect(rig.restarts).toHaveLength(1)
})

it.each([underWay.app, underWay.volume])('a node does not reboot during $title', async (other) => {
  const rig = new Rig()
  rig.other = other
  rig.want({ turn: 1 })
  await rig.time.pass(120_000)
  expect([rig.drained, rig.reports.at(-1)?.detail]).toEqual([0, `postponed: waiting for ${other.title}`])
  rig.other = undefined
  await rig.time.pass(30_000)
  expect(rig.restarts).toHaveLength(1)
})
