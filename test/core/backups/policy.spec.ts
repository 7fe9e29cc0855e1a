// Proves the rules of backups for any history: pruning never takes the last good backup, no signer displaces another, no date
// matters, one server takes a backup at a time, and copies spread over zones.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { BackupManifest, KnownBackup } from '../../../src/core/backups/manifest.ts'
import { newestFirst } from '../../../src/core/backups/manifest.ts'
import { backupToCopy, copyRequest } from '../../../src/core/backups/placement.ts'
import { expired, isCurrent } from '../../../src/core/backups/retention.ts'
import {
  ageAtFirstSightMs,
  dueReason,
  isOwnTurn,
  isTrialDue,
  stepInMs,
} from '../../../src/core/backups/schedule.ts'
import type { ShownBackup, ShownBackups } from '../../../src/core/backups/shown.ts'
import { answeredMax, faultText, shownBackups, withBackups } from '../../../src/core/backups/shown.ts'
import type { Survey } from '../../../src/core/backups/survey.ts'
import { surveyOf } from '../../../src/core/backups/survey.ts'
import type { MembershipView } from '../../../src/core/model/member.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'

const context = { clusterId: 'c1', epoch: 3, servers: ['s1', 's2', 's3'] }
const hour = 3_600

const backupOf = (id: string, fields: Partial<BackupManifest>): KnownBackup => ({
  id,
  manifest: { ...context, signer: 's1', isPinned: false, bytes: 1, revision: 0, ...fields } as BackupManifest,
})

const histories = fc
  .array(
    fc.record({
      clusterId: fc.constantFrom('c1', 'c1', 'c1', 'c2'),
      epoch: fc.constantFrom(0, 1, 2, 3, 3, 3),
      signer: fc.constantFrom('s1', 's2', 's3', 'former1', 'former2'),
      isPinned: fc.nat(7).map((number) => number === 0),
      revision: fc.nat(50),
      serial: fc.nat(50),
      elapsedSeconds: fc.nat(300 * hour),
      takenAt: fc.nat(),
      bytes: fc.integer({ min: 1, max: 100 }),
    }),
    { maxLength: 60, size: 'max' },
  )
  .map((all) => all.map((fields, index) => backupOf(`b${index}`, fields)))
const budgets = fc.oneof(fc.integer({ min: -100, max: 2_000 }), fc.constant(Number.POSITIVE_INFINITY))

function keptOf(held: readonly KnownBackup[], budget = Number.POSITIVE_INFINITY): readonly KnownBackup[] {
  const gone = expired(held, context, budget)
  return held.filter((backup) => !gone.includes(backup))
}

describe('pruning', () => {
  it('keeps the newest of each server and of the previous epoch, and three pinned ones, whatever the space', () => {
    fc.assert(
      fc.property(histories, budgets, (held, budget) => {
        const kept = keptOf(held, budget)
        const newest = (is: (manifest: BackupManifest) => boolean): KnownBackup[] =>
          held
            .filter(({ manifest }) => !manifest.isPinned && is(manifest))
            .toSorted(newestFirst)
            .slice(0, 1)
        const needed = [
          ...newest((one) => isCurrent(one, context)),
          ...context.servers.flatMap((server) =>
            newest((one) => isCurrent(one, context) && one.signer === server),
          ),
          ...newest(({ clusterId, epoch }) => clusterId === 'c1' && epoch < 3),
        ]
        expect(needed.filter((backup) => !kept.includes(backup))).toEqual([])
        const count = (some: readonly KnownBackup[], isPinned: boolean): number =>
          some.filter(({ manifest }) => manifest.isPinned === isPinned).length
        expect(count(kept, true)).toBeGreaterThanOrEqual(Math.min(3, count(held, true)))
        expect(count(kept, false) > 0).toBe(count(held, false) > 0)
      }),
    )
  })

  it('stays within the budget, unless only the essential backups are left', () => {
    fc.assert(
      fc.property(histories, budgets, (held, budget) => {
        const kept = keptOf(held, budget)
        const bytes = kept.reduce((sum, { manifest }) => sum + manifest.bytes, 0)
        expect(bytes <= budget || kept.length === keptOf(held, 0).length).toBe(true)
      }),
    )
  })

  it.each([
    [0, ['first', 'middle', 'last', 'pinned']],
    [25, ['first', 'last', 'pinned']],
    [169, []],
  ])('goes by age, not by the number of restores: after %i hours', (hours, expected) => {
    const before = ['first', 'middle', 'last'].map((id, serial) =>
      backupOf(id, { epoch: 0, serial, elapsedSeconds: serial }),
    )
    before.push(backupOf('pinned', { epoch: 0, serial: 0, isPinned: true }))
    const restores = [1, 2, 3, 4, 5, 6].flatMap((epoch) => [
      backupOf(`b${epoch}`, { epoch, serial: 1, elapsedSeconds: (hours * hour) / 6 }),
      backupOf(`p${epoch}`, { epoch, serial: epoch, isPinned: true }),
    ])
    const gone = expired([...before, ...restores], { ...context, epoch: 6 }, Number.POSITIVE_INFINITY)
    expect(before.filter((one) => !gone.includes(one)).map(({ id }) => id)).toEqual(expected)
  })

  it('reads no date', () => {
    fc.assert(
      fc.property(histories, budgets, (held, budget) => {
        const undated = held.map(({ id, manifest }) => backupOf(id, { ...manifest, takenAt: 0 }))
        expect(keptOf(undated, budget).map(({ id }) => id)).toEqual(keptOf(held, budget).map(({ id }) => id))
      }),
    )
  })

  it('gives each server its own quota, whatever another one signs', () => {
    fc.assert(
      fc.property(histories, (held) => {
        const isOwn = ({ manifest }: KnownBackup): boolean =>
          isCurrent(manifest, context) && manifest.signer === 's1'
        expect(keptOf(held).filter(isOwn)).toEqual(keptOf(held.filter(isOwn)))
      }),
    )
  })

  it('leaves half a day by the hour and a week by the day, which a flood of requests does not flush out', () => {
    let held: readonly KnownBackup[] = []
    const add = (serial: number, elapsedSeconds: number): void => {
      held = keptOf([...held, backupOf(`b${serial}`, { serial, revision: serial, elapsedSeconds })])
    }
    for (let serial = 0; serial <= 250; serial++) add(serial, serial * hour)
    for (let serial = 251; serial < 400; serial++) add(serial, 250 * hour)
    const hours = Array.from({ length: 12 }, (_, index) => 239 + index)
    expect(held.map(({ manifest }) => manifest.serial)).toEqual([
      96,
      120,
      144,
      168,
      192,
      216,
      ...hours,
      397,
      398,
      399,
    ])
  })
})

const latest: ShownBackup = {
  id: 'ab'.repeat(32),
  epoch: 0,
  serial: 1,
  elapsedSeconds: 0,
  takenAt: 0,
  operators: 'keys',
  releases: '',
}
const store = { catalogue: '', hasRoom: true, isTaking: false }

interface Played {
  readonly isServer: boolean
  readonly zone?: string
  readonly isAlive?: boolean
  readonly shown: ShownBackups
}

function surveyAt(self: number, nodes: readonly Played[]): Survey {
  const assignments = nodes.map(({ isServer }, index) => ({
    nodeId: `n${index}`,
    role: isServer ? 'control-plane' : 'worker',
  }))
  const members = nodes.map(({ zone = '', isAlive = true, shown }, index) => ({
    liveness: isAlive ? 'alive' : 'dead',
    record: {
      nodeId: `n${index}`,
      phase: 'k3s-ready',
      facts: { zone },
      plan: context,
      specKeys: withBackups({}, shown),
    },
  }))
  const plan = { header: { clusterId: 'c1', epoch: 0 }, body: { assignments } } as unknown as ClusterPlan
  return surveyOf(plan, { self: `n${self}`, members } as unknown as MembershipView, nodes[self]!.shown)
}

describe('copies', () => {
  const others = fc.array(
    fc.record({
      isServer: fc.boolean(),
      zone: fc.constantFrom('a', 'b', 'c', 'd'),
      isAlive: fc.boolean(),
      hasRoom: fc.boolean(),
    }),
    { maxLength: 14, size: 'max' },
  )

  it('go to three other live nodes with room, in as many zones as possible', () => {
    fc.assert(
      fc.property(others, (rest) => {
        const first: Played = { isServer: true, zone: 'a', shown: { store, latest } }
        const played = rest.map((node) => ({
          ...node,
          shown: { store: { ...store, hasRoom: node.hasRoom } },
        }))
        const copy = copyRequest(
          surveyAt(0, [first, ...played]),
          rest.map((_, index) => `n${index + 1}`),
        )
        const nodes = [{ ...first, shown: { store, latest, copy } }, ...played]
        const copying = played.filter((_, index) => backupToCopy(surveyAt(index + 1, nodes)) === latest.id)
        const able = played.filter(({ isAlive, hasRoom }) => isAlive && hasRoom)
        const zonesOf = (some: readonly Played[]): number =>
          new Set([first, ...some].map(({ zone }) => zone)).size
        expect(copying.filter((node) => !able.includes(node))).toEqual([])
        expect(copying).toHaveLength(Math.min(3, able.length))
        expect(zonesOf(copying)).toBe(zonesOf(able))
      }),
    )
  })
})

describe('the schedule', () => {
  const wanted = { operators: 'keys', releases: undefined }
  const server: Played = { isServer: true, shown: { store, latest } }

  it('lets one more live server step in after each delay', () => {
    fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.boolean(), fc.boolean()), { minLength: 1, maxLength: 7 }),
        fc.nat(7),
        (all, steps) => {
          const nodes = all.map(([isAlive, hasFailed]) => ({
            isServer: true,
            isAlive,
            shown: { store, fault: hasFailed ? 'x' : undefined },
          }))
          const live = nodes.flatMap(({ isAlive }, index) => (isAlive ? [index] : []))
          const taking = live.filter((index) => isOwnTurn(surveyAt(index, nodes), steps * stepInMs))
          expect(taking).toHaveLength(Math.min(live.length, steps + 1))
        },
      ),
    )
  })

  it('is not put off by a worker that claims to hold a fresh backup', () => {
    const liar: Played = { isServer: false, shown: { store, latest: { ...latest, serial: 99 } } }
    expect(surveyAt(0, [server, liar]).latest).toEqual(latest)
    const survey = surveyAt(0, [{ isServer: true, shown: { store } }, liar])
    expect(dueReason({ survey, wanted, ageMs: 0, uptimeMs: 60_000 })).toBe('first')
  })

  it('replaces a backup whose only holder has died', () => {
    const dead: Played = {
      isServer: true,
      isAlive: false,
      shown: { store, latest: { ...latest, id: 'cd'.repeat(32), serial: 2 } },
    }
    expect(dueReason({ survey: surveyAt(0, [server, dead]), wanted, ageMs: 0, uptimeMs: 60_000 })).toBe(
      'lost',
    )
  })

  it('takes a backup from a clock that is wrong for no older than the one before it', () => {
    expect(ageAtFirstSightMs({ ...latest, takenAt: 0 }, 2e9, 5_000)).toBe(5_000)
    expect(ageAtFirstSightMs({ ...latest, takenAt: 2e9 }, 0, 5_000)).toBe(0)
  })

  it('repeats a trial restore after a week, and a failed one after six hours', () => {
    const passed = { epoch: 0, elapsedSeconds: 0, fault: '' }
    const dueAt = (fault: string): number =>
      [5, 6, 167, 168].find((hours) =>
        isTrialDue({ ...passed, fault }, { reason: 'schedule', elapsedSeconds: hours * hour }, 1e9),
      )!
    expect([dueAt(''), dueAt('failed')]).toEqual([168, 6])
  })
})

describe('a record', () => {
  it('has room for the largest values', () => {
    fc.assert(
      fc.property(
        fc.string({
          unit: fc.constantFrom('a', '"', '\\', '\n', '\0', 'ä', '\uD800'),
          maxLength: 400,
          size: 'max',
        }),
        (message) => {
          const fault = faultText(`${message}${'x'.repeat(200)}`)
          const big = { epoch: 99_999, elapsedSeconds: 2 ** 40 }
          const shown: ShownBackups = {
            store: { ...store, catalogue: latest.id },
            latest: {
              ...latest,
              ...big,
              serial: 2 ** 40,
              takenAt: 2 ** 40,
              operators: 'o'.repeat(12),
              releases: 'r'.repeat(12),
            },
            answer: { id: latest.id, requests: Array.from({ length: answeredMax }, () => '0123abcd') },
            fault,
            trial: { ...big, fault },
          }
          expect(shownBackups({ specKeys: withBackups({}, shown) })).toEqual(shown)
        },
      ),
    )
  })

  it('keeps its other keys, and what cannot be read is ignored', () => {
    expect(withBackups({ secret: 's', 'backup.fault': '"old"' }, {})).toEqual({ secret: 's' })
    expect(shownBackups({ specKeys: { 'backup.latest': '{"id":1}', 'backup.store': '{' } })).toEqual({})
  })
})
