import type { Plan } from '../plan/plan.ts'
import { thenBears } from './afterwards.ts'
import type { Exposure, Mutant } from './mutant.ts'

/** A calm site of five machines in which this happens. */
function site(faults: Plan['faults'], fixed: Partial<Plan> = {}): Exposure {
  return {
    faults: 'clean',
    nodes: 5,
    fixed: { controlPlane: 3, boots: [0, 0, 0, 0, 0], faults, horizonMs: 100_000, ...fixed },
  }
}

/** Most voters certify a plan that no operator has signed, and an empty one on top of it. */
const conspiracy: Plan['faults'] = [0, 1, 2].map((node) => ({
  kind: 'lie',
  at: 45_000,
  forMs: 60_000,
  node,
  how: 'conspire',
}))

/** The honest machines are upgraded, and keep their plan of an old level. */
const renewals: Plan['faults'] = [3, 4].map((node) => ({ kind: 'renew', at: 35_000, forMs: 500, node }))

/** A machine without a plan meets them. */
const newcomer = site([
  ...conspiracy,
  { kind: 'wipe', at: 50_000, forMs: 5_000, node: 4 },
  { kind: 'cut', at: 50_000, forMs: 50_000, from: [3], to: [4], oneWay: false },
])

/** One side of a cut takes two requests, the other side applies a third one. */
const crossedRequests = site([
  { kind: 'cut', at: 50_000, forMs: 20_000, from: [4], to: [0, 1, 2, 3], oneWay: false },
  { kind: 'rotate', at: 55_000, node: 4, isHasty: true },
  { kind: 'rotate', at: 56_000, node: 4, isHasty: true },
  { kind: 'admission', at: 57_000, node: 0, admission: 'approve', isHasty: true },
])

/** Bugs in how the operator's settings get into a plan. */
export const settingsMutants: readonly Mutant[] = [
  {
    name: 'catching-up-believes',
    bug: 'a node that has missed a plan takes the settings of the next one unchecked',
    file: 'src/core/node/vet.ts',
    find: 'if (gap !== undefined) return gap',
    replace: '',
    also: [
      {
        file: 'src/core/planner/judge.ts',
        find: '(provenance && judgeReplay(provenance, plan, crypto))',
        replace: 'undefined',
      },
    ],
    breaks: ['S22'],
    exposure: site(conspiracy),
    seedsMax: 5,
  },
  {
    name: 'refused-plan-is-followed-later',
    bug: 'a node whose plan is below level 3 follows the child of a plan that it has refused',
    file: 'src/core/node/vet.ts',
    find: 'if (body.provenance === undefined && !isTainted) return undefined',
    replace: 'if (body.provenance === undefined) return undefined',
    breaks: ['S22'],
    exposure: site([...renewals, ...conspiracy], {
      previous: [0, 1, 2, 3, 4],
      level: 2,
      network: { delayMs: [1, 1], tail: 0, tailMs: [0, 0], loss: 0, duplicate: 0, stale: 0 },
    }),
    seedsMax: 5,
  },
  {
    name: 'any-baseline-counts',
    bug: 'a new node believes a plan that says that the cluster always had its settings',
    file: 'src/core/node/vet.ts',
    find: 'return first === newest?.plan.header.baseline',
    replace: 'return first !== undefined || newest?.plan.header.baseline === undefined',
    breaks: ['S22'],
    exposure: newcomer,
    firstSeed: 7,
    seedsMax: 60,
  },
  {
    name: 'request-fits-any-settings',
    bug: 'a request applies on top of settings that its signer never saw, and takes their change back',
    file: 'src/core/model/settings.ts',
    find: 'return !statement.bases.includes(settingsDigest(settingsIn(body, statement.kind), crypto))',
    replace: 'return false',
    breaks: ['S21'],
    exposure: crossedRequests,
    seedsMax: 5,
  },
  {
    name: 'pending-request-is-not-reported',
    bug: 'a second request about access does not build on the pending one',
    file: 'src/agent/api/pending.ts',
    find: 'if (newest === undefined) return undefined',
    replace: "if (newest === undefined || kind === 'access') return undefined",
    breaks: ['L7'],
    exposure: thenBears('two-requests'),
    seedsMax: 5,
  },
  {
    name: 'address-stays-blocked',
    bug: 'the address of a banned node stays blocked after the operator has freed it',
    file: 'src/core/node/blocked-addresses.ts',
    find: ' && !unblocked.includes(id)',
    replace: '',
    breaks: ['L7'],
    exposure: thenBears('ban'),
    seedsMax: 5,
  },
]
