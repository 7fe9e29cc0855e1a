// Proves when a node may reboot under its lease, and that it returns one only after its system has released it.
import { expect, it } from 'vitest'
import type { ReleaseState, Rollout, SystemReport } from '../../../src/core/model/rollout.ts'
import { rolloutOf } from '../../../src/core/model/rollout.ts'
import type { LeaseSituation, LeaseStep } from '../../../src/core/node/reboot-step.ts'
import { stepWith } from '../../../src/core/node/reboot-step.ts'

const hash = 'b1'.repeat(32)
const image = { id: hash, version: '0.3.0', pieces: hash, bytes: 1, k3sVersion: '' }
const going: Rollout = { ...rolloutOf({}), serial: 7, image }
const paused: Rollout = { ...going, isPaused: true }

function reportOf(state: ReleaseState, change: Partial<SystemReport> = {}): SystemReport {
  return { serial: 7, state, detail: '', turn: null, check: null, answers: 2, ...change }
}

function step(report: SystemReport | undefined, change: Partial<LeaseSituation> = {}): LeaseStep {
  const calm = { rollout: going, allowedIn: 1, phase: 'k3s-ready', canGo: true, isLate: false } as const
  return stepWith({ ...calm, report, ...change })
}

it('goes once everything is ready and the others can miss it, and not before', () => {
  expect(step(reportOf('ready'))).toEqual({ kind: 'go' })
  expect(step(reportOf('ready'), { canGo: false })).toEqual({ kind: 'stay' })
  expect(step(undefined)).toEqual({ kind: 'stay' })
  expect(step(reportOf('ready', { serial: 6 }))).toEqual({ kind: 'stay' })
  expect(step(reportOf('trial'))).toEqual({ kind: 'stay' })
})

it('is over when the machine is well with the release, or went back', () => {
  expect(step(reportOf('done'))).toEqual({ kind: 'over', fault: '' })
  expect(step(reportOf('done'), { phase: 'k3s-starting' })).toEqual({ kind: 'stay' })
  const detail = `k3s is\nnot ready ${'!'.repeat(2_000)}`
  const { fault } = step(reportOf('refused', { detail })) as Extract<LeaseStep, { kind: 'over' }>
  expect(fault).toMatch(/^k3s is not ready !+$/)
  expect(fault.length).toBeLessThan(256)
  expect(step(reportOf('refused'))).toMatchObject({ fault: 'it did not become healthy' })
})

it('is over when it cannot be used, but not while the system may still act on it', () => {
  const ready = reportOf('ready')
  expect(step(ready, { rollout: paused })).toEqual({ kind: 'over', fault: '' })
  expect(step(ready, { isLate: true, canGo: false })).toEqual({ kind: 'over', fault: '' })
  expect(step(reportOf('ready', { turn: 5 }), { rollout: paused })).toEqual({ kind: 'stay' })
  // This report was under way when the system was allowed to restart.
  expect(step(reportOf('ready', { answers: 1 }), { rollout: paused })).toEqual({ kind: 'stay' })
  expect(step(reportOf('getting'))).toEqual({ kind: 'over', fault: '' })
})
