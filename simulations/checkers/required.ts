import type { Preset } from '../plan/fault-classes.ts'
import type { GenerateOptions } from '../plan/generate.ts'
import type { CoverageName } from './coverage.ts'
import { clockNames, coverageNames, disasterNames } from './coverage.ts'

/** What the runs of a preset must have met, from this many seeds on: fewer prove nothing. */
export interface Requirement {
  readonly seeds: number
  readonly names: readonly CoverageName[]
}

const rollOuts: readonly CoverageName[] = [
  'image came from a channel',
  'image came from Kubernetes',
  'machine rebooted for a restart',
  'image proved itself',
  'image taken back',
  'configuration proved itself',
  'configuration taken back',
  'image and configuration in one restart',
  'roll-out came to everybody',
  'roll-out halted',
  'roll-out waits for a machine',
  'roll-out stopped by order',
]

const upgrades: readonly CoverageName[] = ['level raised', 'newest level reached from the previous release']

const forks: readonly CoverageName[] = coverageNames.filter((name) => name.startsWith('fork by '))

/**
 * What is not required of hostile sites. Forks need a site beyond the premise, bad plans a liar that leads, roll-outs
 * an order, and upgrades the previous release: all have their own presets. A certified plan that nobody may follow, a corrupt frame that is still a message, an etcd that
 * refuses a removal in the 300 ms between the plan and the step, and what takes five servers (one or two go without a
 * spare, or one has halted when new flags are ordered) are too rare: another 2000 seeds might miss them.
 */
const elsewhere: ReadonlySet<CoverageName> = new Set<CoverageName>([
  ...forks,
  ...rollOuts,
  ...upgrades,
  ...disasterNames,
  ...clockNames,
  // Hostile sites have no witness.
  'API outlived each server beside a witness',
  'used up voucher refused',
  'expired voucher refused',
  'both requests applied',
  'bad plan refused',
  'false plan refused',
  'corrupt frame that reads as a message',
  'etcd removal refused',
  'two dead servers given up',
  'hung server kept without a spare',
  'dead server removed without a spare',
  'banned server replaced without a spare',
  'new flags beside a halted server',
])

const requirements: Partial<Record<Preset, Requirement>> = {
  hostile: { seeds: 2_000, names: coverageNames.filter((name) => !elsewhere.has(name)) },
  liars: {
    seeds: 200,
    names: [
      'forged message refused',
      'peer cut off',
      'garbage named',
      'two votes in one ballot found out',
      'bad plan refused',
    ],
  },
  versions: { seeds: 100, names: ['other version named', 'active certified', 'healed and formed'] },
  releases: { seeds: 100, names: [...upgrades, 'active certified', 'healed and formed'] },
  'roll-outs': { seeds: 100, names: rollOuts },
  access: {
    seeds: 200,
    names: [
      'let in by a voucher',
      'let in by hand',
      'node banned',
      'admission changed',
      'secret replaced',
      'former secret ended',
      'guest refused a plan',
      'used up voucher refused',
      'request built on a pending one',
      'false plan refused',
      'healed and formed',
    ],
  },
  disasters: { seeds: 300, names: disasterNames },
  clocks: { seeds: 40, names: [...clockNames, 'healed and formed'] },
  nat: { seeds: 100, names: ['active certified', 'healed and formed', 'plans stopped changing'] },
  'beyond-premise': { seeds: 60, names: forks },
}

/**
 * How many machines each of these needs; the others need three. To replace a server, or to let a machine leave, needs a
 * fourth machine, and without one there is hardly ever a worker; two sides that each found a cluster, the replacement
 * of two servers, or of a successor, and an etcd that outlives the voters' majority need five.
 */
const machinesFor: Partial<Record<CoverageName, number>> = {
  'dead server replaced': 4,
  'hung server replaced': 4,
  'dead worker removed': 4,
  'dead server removed': 4,
  'control plane replaced': 4,
  'machine removed before the trials': 4,
  'goodbye taken back': 4,
  'revocation beat a ready team': 4,
  'banned node out of the plan': 4,
  'epoch from running': 5,
  'two leavers replaced': 5,
  'halted successor replaced': 5,
  'fork by surplus machines': 5,
  'fork by a two-faced voter': 5,
}

/** What is required of runs that share all but their seed; undefined: nothing. */
export function requirementOf(setting: Omit<GenerateOptions, 'seed'>): Requirement | undefined {
  const requirement = requirements[setting.faults]
  const names = (requirement?.names ?? [])
    .filter((name) => setting.nodes >= (machinesFor[name] ?? 3))
    .filter((name) => name !== 'too many identities refused a birth' || canBeCrowded(setting))
  return requirement === undefined || names.length === 0 ? undefined : { ...requirement, names }
}

/**
 * Whether a birth is ever refused because twice as many identities are known as have to agree. `auto` has no such
 * limit. Each lost disk makes one identity more than there are machines; two before the founding are too rare.
 */
function canBeCrowded({ nodes, expect }: Omit<GenerateOptions, 'seed'>): boolean {
  // The generator draws settings with a bare majority as well.
  if (expect === undefined) return true
  return expect !== 'auto' && 2 * expect <= nodes + 1
}

/** What was required and never happened; undefined: there were not enough seeds to require anything. */
export function lackingCoverage(
  { seeds, names }: Requirement,
  runs: number,
  coverage: Readonly<Record<string, number>>,
): readonly CoverageName[] | undefined {
  return runs < seeds ? undefined : names.filter((name) => (coverage[name] ?? 0) === 0)
}
