// Proves what a node makes of its disks, its rules and its address on the LAN, and how it signals.
import { findingsIn } from '../../src/agent/features/alerts/findings.ts'
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { healthIn } from '../../src/adapters/machine/disks.ts'
import { locate } from '../../src/adapters/machine/locate.ts'
import { type DiskMemory, DiskWatch } from '../../src/agent/features/machines/disk-watch.ts'
import { LanAddress } from '../../src/agent/features/machines/lan-address.ts'
import { rulesCondition, shownRules } from '../../src/agent/features/machines/rules.ts'
import type { DiskHealth, LanCard, LanSetting } from '../../src/core/model/machine-ports.ts'

const nvme = (passed: boolean, log: object): string =>
  JSON.stringify({ smart_status: { passed }, nvme_smart_health_information_log: log })

it.each([
  [
    readFileSync('test/fixtures/smart-failing.json', 'utf8'),
    { isFailing: true, mediaErrors: 8, serial: 'S-1234' },
  ],
  [
    nvme(true, { media_errors: 3, percentage_used: 91 }),
    { isFailing: false, mediaErrors: 3, percentUsed: 91 },
  ],
  [nvme(false, { critical_warning: 2 }), { isFailing: false }],
  [nvme(false, { critical_warning: 6 }), { isFailing: true }],
  ['{"smartctl": {"exit_status": 2}}', undefined],
  ['', undefined],
])('reads output %# of smartctl', (output, expected) => {
  expect(healthIn(output, '/dev/sda')).toEqual(expected && expect.objectContaining(expected))
})

function disks(runsEtcd: boolean, stored?: DiskMemory) {
  const now = { ms: 1, wallMs: 1e12, health: [] as DiskHealth[], shown: '' }
  const watch = new DiskWatch({
    probe: {
      firstSyncMs: undefined,
      isCard: false,
      syncMs: async () => now.ms,
      health: async () => now.health,
    },
    memory: { load: async () => stored, save: async () => undefined },
    time: { wallMs: () => now.wallMs },
    runsEtcd: () => runsEtcd,
    onClass: (disk) => (now.shown = disk),
  })
  return { now, watch, seen: () => [now.shown, watch.alarm] }
}

it.each([
  [true, [500, 500, 2, 500, 500], 'fast', ''],
  [true, [30, 30, 30, 30], 'slow', ''],
  [true, [30, 30, 30, 30, 30], 'slow', 'SlowServer'],
  [false, [30, 30, 30, 30, 30], 'slow', ''],
  [false, [9, 12, 12, 12, 12, 12], 'slow', ''],
  [false, [2, 30, 30, 30, 30, 30], 'slow', 'BecameSlow'],
  [false, [150, 150, 150, 150, 150], 'unfit', 'TooSlow'],
])('with etcd: %s, syncs of %j ms are %s, with the alarm "%s"', async (runsEtcd, times, ...expected) => {
  const { now, watch, seen } = disks(runsEtcd)
  for (now.ms of times) await watch.measure()
  expect(seen()).toEqual(expected)
})

it('old media errors are no fault, and new ones are for a week, also while the disk sleeps', async () => {
  const { now, watch, seen } = disks(true, { errors: { a: { count: 4, grewAt: 0 } } })
  const disk = { device: '/dev/sda', model: 'M', serial: 'a', isFailing: false, percentUsed: 0 }
  const after = async (days: number, mediaErrors?: number) => {
    now.wallMs += days * 86_400_000
    now.health = mediaErrors === undefined ? [] : [{ ...disk, mediaErrors }]
    await watch.examine()
    return seen().join(' ')
  }
  expect([await after(0, 4), await after(1, 5), await after(1), await after(7, 5)]).toEqual([
    'fast ',
    'failing Failing',
    'failing Failing',
    'fast ',
  ])
})

it.each<readonly [readonly Partial<LanCard>[], string | undefined, string, string | undefined]>([
  [[{}], undefined, 'Pending', 'm0'],
  [[{}, {}], undefined, 'Pending', 'm1'],
  [[{ addresses: ['192.0.2.200'] }, {}], undefined, 'Pending', 'm0'],
  [[{}], '02:00:00:00:00:09', 'Taken', undefined],
  [[{ addresses: ['192.168.1.7'] }], undefined, 'OtherNetwork', undefined],
  [[{ hasCarrier: false }], undefined, 'NoCable', undefined],
])('with the cards %j and the squatter %s: %s, on %s', async (cards, holder, reason, mac) => {
  let [setting, now]: [LanSetting | undefined, number] = [undefined, 0]
  const controller = new LanAddress({
    wanted: () => ({
      lan: { addresses: '192.0.2.11-192.0.2.19', prefix: 24, gateway: '', dns: [] },
      address: '192.0.2.11',
    }),
    open: async () => ({
      cards: () =>
        cards.map((card, at) => ({
          name: `eth${at}`,
          mac: `m${at}`,
          hasCarrier: true,
          addresses: [],
          ...card,
        })),
      holderOf: async () => holder,
      current: () => setting,
      set: async (next) => void (setting = next),
    }),
    endpoints: () => ['/ip6zone/eth1/ip6/fe80::1/tcp/4710'],
    now: () => now,
  })
  await controller.reconcile()
  expect([controller.condition?.reason, (setting as LanSetting | undefined)?.mac]).toEqual([reason, mac])
  now += 60_000
  await controller.reconcile()
  expect(controller.condition?.reason).toBe(reason === 'Pending' ? 'NotApplied' : reason)
})

it('a node names a rule that no machine matches, a shared serial number and a shared name', () => {
  const own = {
    all: ['a', 'b'],
    matched: ['a'],
    digests: [],
    isBySerial: true,
    givesName: true,
    conflicts: [],
    imported: [],
  }
  const nodeWith = (matched: string[], serial: string, hostname: string, all = own.all) => ({
    name: hostname,
    isSelf: false,
    isAlive: true,
    record: {
      specKeys: { serial, rules: shownRules({ ...own, all, matched }) },
      facts: { hostname } as never,
    },
  })
  const others = [
    nodeWith(['b'], '2', 'y'),
    nodeWith([], '2', 'y'),
    nodeWith([], '2', 'y', ['a']),
    nodeWith(['b'], '1', 'y'),
    nodeWith(['b'], '2', 'x'),
  ]
  const reasons = others.map(
    (other) => rulesCondition(own, [{ ...nodeWith(['a'], '1', 'x'), isSelf: true }, other], 'x').reason,
  )
  expect(reasons).toEqual(['Applied', 'Unmatched', 'Applied', 'SharedSerial', 'SharedName'])
})

it('blinks only harmless LEDs, and leaves them as they were', async () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'muster-locate-'))
  const file = (led: string, name: string): string => join(root.path, 'sys/class/leds', led, name)
  for (const led of ['ACT', 'board:usb:power', 'fan']) {
    mkdirSync(file(led, ''), { recursive: true })
    for (const [name, text] of Object.entries({ brightness: '1', max_brightness: '9', trigger: '[mmc0]' }))
      writeFileSync(file(led, name), text)
  }
  const stop = new AbortController()
  const { signals, ended } = await locate(
    root.path,
    () => Promise.reject(new Error('no such program')),
    60,
    stop.signal,
  )
  expect(signals).toEqual(['the LED ACT'])
  expect(readFileSync(file('ACT', 'brightness'), 'utf8')).toMatch(/[09]/)
  stop.abort()
  await ended
  expect(
    ['brightness', 'trigger'].map((name) => readFileSync(file('ACT', name), 'utf8').slice(0, 4)),
  ).toEqual(['1', 'mmc0'])
})

it('an alert about a node describes its machine', () => {
  const node = {
    nodeId: 'a',
    name: 'h3',
    role: 'worker',
    knowledge: 'silent',
    machine: 'cellar, serial number 7',
  }
  const { problems } = findingsIn({ nodes: [node], via: { name: 'h1' } } as never, new Set())
  expect([...problems.values()]).toMatchObject([
    { message: 'h3 is unreachable from h1. The machine: cellar, serial number 7.' },
  ])
})
