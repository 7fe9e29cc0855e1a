// Proves that a calm site passes each trial, and that a trial that cannot be made says so.
import { describe, expect, it } from 'vitest'
import { sample } from '../../test/support/sample.ts'
import { generatePlan } from '../plan/generate.ts'
import type { Plan, Trial } from '../plan/plan.ts'
import { simulate } from '../run/simulate.ts'

function calm(nodes: number, trial: Trial, change: Partial<Plan> = {}): Plan {
  const core = Array.from({ length: nodes }, (_, index) => index)
  const plan = generatePlan({ seed: 1, nodes, faults: 'clean' })
  return { ...plan, controlPlane: 3, core, trials: [trial], ...change }
}

describe('a calm cluster', () => {
  const trials: readonly (readonly [Trial, string])[] = [
    ['quiet', 'plans stopped changing'],
    ['leader-dies', 'leader died and another took over'],
    ['server-dies', 'dead server replaced'],
    ['successor-halts', 'halted successor replaced'],
    ['power-cut', 'site lost its power and came back'],
    ['leave', 'leaver out of the plan'],
    ['leave-together', 'two leavers replaced'],
    ['remove-worker', 'dead worker removed'],
    ['remove-server', 'dead server removed'],
    ['new-flags', 'new flags everywhere'],
    ['node-deleted', 'deleted server joined again'],
    ['cluster-reset', 'reset cluster is whole again'],
    ['ban', 'banned node out of the plan'],
    ['new-secret', 'new secret everywhere'],
    ['two-requests', 'both requests applied'],
  ]

  it.each(sample(trials, 4))('bears the trial %s', (trial, seen) => {
    const { violations, coverage } = simulate(calm(5, trial)).result
    expect(violations).toEqual([])
    expect(coverage[seen]).toBe(1)
  })

  it.each<readonly [Trial, string]>([
    ['ban', 'banned server replaced without a spare'],
    ['remove-server', 'dead server removed without a spare'],
  ])('of three nodes bears the trial %s', (trial, seen) => {
    const { violations, coverage } = simulate(calm(3, trial)).result
    expect(violations).toEqual([])
    expect(coverage[seen]).toBe(1)
  })

  const hangs: readonly (readonly [number, Trial, string])[] = [
    [4, 'k3s-stays-hung', 'hung server replaced'],
    [4, 'containerd-stays-hung', 'hung server replaced'],
    [4, 'disk-freezes', 'hung server replaced'],
    [4, 'polls-hang', 'hung server replaced'],
    [3, 'k3s-stays-hung', 'hung server kept without a spare'],
    [2, 'disk-freezes', 'hung server kept without a spare'],
    [1, 'k3s-hangs', 'hung k3s restarted'],
    [4, 'k3s-hangs', 'hung k3s restarted'],
    [2, 'containerd-hangs', 'hung k3s restarted'],
    [3, 'containerd-hangs', 'hung k3s restarted'],
  ]

  it.each(sample(hangs, 3))('of %i nodes bears the hang %s', (nodes, trial, seen) => {
    const { violations, coverage } = simulate(calm(nodes, trial)).result
    expect(violations).toEqual([])
    expect(coverage[seen]).toBe(1)
  })

  it('gives up two of five servers where nobody can follow, and takes them back', () => {
    const { violations, coverage } = simulate(calm(5, 'two-servers-die', { controlPlane: 5 })).result
    expect(violations).toEqual([])
    expect(coverage['two dead servers given up']).toBe(1)
  })

  it('gets new flags to four servers although the fifth has halted', () => {
    const { violations, coverage } = simulate(calm(5, 'new-flags', { controlPlane: 5, seed: 2 })).result
    expect(violations).toEqual([])
    expect(coverage['new flags beside a halted server']).toBe(1)
  })

  it('has a server in each of three zones, and a live system is none of them', () => {
    const zones = ['a', 'a', 'a', 'b', 'c'].map((zone, node) => ({ node, zone }))
    const unlike = [...zones, { node: 5, live: true }]
    const bootstrap = { mode: 'expect', expect: 5 } as const
    expect(simulate(calm(6, 'quiet', { bootstrap, unlike })).result.violations).toEqual([])
  })

  it('owes no plan to a live system that it does not admit', () => {
    const bootstrap = { mode: 'expect', expect: 4 } as const
    const site: Partial<Plan> = { bootstrap, unlike: [{ node: 4, live: true }], admission: 'approve' }
    const { violations, coverage } = simulate(calm(5, 'leader-dies', site)).result
    expect(violations).toEqual([])
    expect(coverage['leader died and another took over']).toBe(1)
  })

  it('of two full machines and a witness bears the loss of each', () => {
    const unlike = [{ node: 2, witness: true }]
    const { violations, coverage } = simulate(calm(3, 'each-server-dies', { unlike })).result
    expect(violations).toEqual([])
    expect(coverage['API outlived each server beside a witness']).toBe(1)
  })

  it('is not asked to replace a server where there is no other machine', () => {
    const { violations, coverage } = simulate(calm(3, 'server-dies')).result
    expect(violations).toEqual([])
    expect(coverage['dead server replaced']).toBeUndefined()
  })
})
