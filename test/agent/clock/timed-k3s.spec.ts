// Proves when wrong dates make the core restart k3s, and what the conditions say.
import { expect, it } from 'vitest'
import type { ClockState } from '../../../src/agent/features/clock/conditions.ts'
import { certificatesValid } from '../../../src/agent/features/clock/conditions.ts'
import { TimedK3s } from '../../../src/agent/features/clock/timed-k3s.ts'
import type { K3sObservation, K3sStep } from '../../../src/core/k3s/types.ts'
import type { CertificateDates, DateFindings } from '../../../src/core/model/time-ports.ts'
import type { Distribution } from '../../../src/core/ports.ts'

const dayMs = 24 * 3_600_000
const nowMs = Date.UTC(2027, 0, 1)
const restart: K3sStep = {
  kind: 'start',
  role: 'server',
  files: [],
  allow: 'all',
  barred: [],
  restart: true,
  direct: [],
}

function dated(kind: CertificateDates['kind'], fromDays: number, untilDays: number): CertificateDates {
  return { path: kind, kind, fromMs: nowMs + fromDays * dayMs, untilMs: nowMs + untilDays * dayMs }
}
const authority = dated('authority', -365, 18_000)
const early = dated('leaf', 730, 1_095)

function rig(
  findings: Partial<DateFindings>,
  ready: boolean,
  state: ClockState = { kind: 'agreed', source: 'ntp' },
) {
  const seen = { renewals: 0, elapsedMs: 0, plan: 'first' }
  const observation = { ready, unit: 'running', apiAnswers: true, configured: 'x', certificatesEnd: 'later' }
  const inner: Distribution = {
    run: async ({ kind }) => ({ kind: 'done', step: kind }),
    observe: async () => observation as K3sObservation,
    kubeconfig: async () => undefined,
    version: async () => '',
  }
  const k3s = new TimedK3s({
    repair: {
      inspect: async () => ({ certificates: [authority], hasJumped: false, ...findings }),
      renewServingSecret: async () => ++seen.renewals > 0,
    },
    clock: { state, beforeK3s: async () => true, holdsK3sSince: undefined },
    wallMs: () => nowMs,
    planHash: () => seen.plan,
    now: () => seen.elapsedMs,
    logger: { warn: () => undefined },
  }).around(inner)
  return { k3s, seen, end: async () => (await k3s.observe()).certificatesEnd }
}

it('restarts are rolling while k3s works, and immediate if it does not', async () => {
  expect(await rig({}, true).end()).toBe('later')
  expect(await rig({ hasJumped: true }, true).end()).toBe('soon')
  expect(await rig({ certificates: [authority, early] }, true).end()).toBe('soon')
  expect(await rig({ certificates: [authority, early] }, false).end()).toBe('now')
})

it('nothing is repaired by a clock that is wrong itself, or under an invalid CA', async () => {
  const certificates = [early, dated('serving', 730, 1_095)]
  const behind = rig({ certificates }, false, {
    kind: 'differs',
    source: 'ntp',
    offsetMs: -730 * dayMs,
    why: 'disabled',
  })
  expect(await behind.end()).toBe('later')
  expect(behind.seen.renewals).toBe(0)
  expect(await rig({ certificates: [...certificates, dated('authority', -9, -1)] }, false).end()).toBe(
    'later',
  )
})

it('a start that has waited for the time is dropped if the plan has changed', async () => {
  const { k3s, seen } = rig({}, false)
  const starting = k3s.run(restart)
  seen.plan = 'of a new epoch'
  expect(await starting).toMatchObject({ kind: 'failed' })
  expect(await k3s.run(restart)).toMatchObject({ kind: 'done' })
})

it('the serving certificate is replaced without a restart', async () => {
  const { end, seen } = rig({ certificates: [authority, dated('serving', 730, 1_095)] }, false)
  expect(await end()).toBe('later')
  expect(seen.renewals).toBe(1)
})

it('a restart that does not help is repeated with backoff', async () => {
  const { k3s, end, seen } = rig({ certificates: [authority, early] }, false)
  const restartedAt: number[] = []
  for (; seen.elapsedMs <= 900_000; seen.elapsedMs += 10_000) {
    if ((await end()) === 'later') continue
    await k3s.run(restart)
    restartedAt.push(seen.elapsedMs / 60_000)
  }
  expect(restartedAt).toEqual([0, 2, 6, 14])
})

it.each<readonly [string, readonly CertificateDates[], string]>([
  ['Valid', [dated('authority', -9, 366)], ''],
  ['CaExpiring', [authority, dated('authority', -9, 364)], 'muster rekey'],
  ['CaInvalid', [early, dated('authority', -9, -1)], 'muster rekey'],
  ['NotYetValid', [authority, early], 'automatically'],
  ['Expired', [authority, dated('leaf', -400, -35)], 'automatically'],
])('CertificatesValid says %s', (reason, certificates, hint) => {
  const condition = certificatesValid({ certificates, hasJumped: false }, nowMs, true)
  expect(condition).toMatchObject({ reason, hint: expect.stringContaining(hint) })
})
