import type { Random } from '../../src/core/model/random.ts'
import { stream } from '../kernel/streams.ts'
import { commandOperations, type OperationName, operationNames, shopOperations } from './operations/names.ts'
import type { Cut, Mishaps, Sequence } from './sequence.ts'

const seededSteps = 3
const pairsPerTour = 6

/** No command makes more requests before it only polls. */
const requestsMax = 16

/** The shop's model has one set of objects, so its site cannot split. */
const fitsShop = (name: OperationName): boolean => name !== 'heal'

function mishapsOf(random: Random): Mishaps {
  const chance = (share: number): boolean => random.unit() < share
  // Most requests only read, and a cut among those changes nothing.
  const cut: Cut = chance(0.7)
    ? { of: 'writes', at: chance(0.7) ? 1 : 2 + random.below(3) }
    : { of: 'requests', at: 1 + random.below(requestsMax) }
  return {
    ...(chance(0.4) && { cut }),
    ...(chance(0.25) && { isRepeated: true }),
    ...(chance(0.06) && { losesPower: true }),
    ...(chance(0.1) && { full: (['every node', 'one node', 'state'] as const)[random.below(3)]! }),
  }
}

function sequenceOf(name: string, seed: number, names: readonly OperationName[]): Sequence {
  const random = stream(seed, name)
  const steps = names.map((run) => ({ run, ...mishapsOf(random) }))
  return { name, seed, nodes: 1 + (seed % 3), hasVoucher: random.below(3) === 0, steps }
}

export function seeded(seed: number): Sequence {
  const random = stream(seed, 'operations')
  const names = Array.from(
    { length: seededSteps },
    () => operationNames[random.below(operationNames.length)]!,
  )
  return { ...sequenceOf(`--seed ${seed}`, seed, names), hasFolder: seed % 4 === 0 }
}

/** Each command for volumes or applications follows any operation, on a site that has both. */
export function seededWithShop(seed: number): Sequence {
  const random = stream(seed, 'shop')
  const anything = [...operationNames.filter(fitsShop), ...shopOperations]
  const names = [anything, shopOperations, anything, shopOperations].map(
    (pool) => pool[random.below(pool.length)]!,
  )
  return { ...sequenceOf(`--shop --seed ${seed}`, seed, names), hasShop: true, losesDisk: 'any' }
}

const hindrances: Readonly<Record<string, Mishaps>> = {
  alone: {},
  racing: { races: true },
  'cut off': { isCutOff: true },
  'full disk': { full: 'state' },
  'read-only disk': { isReadOnly: true },
}

/** Every command that changes a site, under each hindrance. The exit code must say what becomes of it. */
export function outcomes(): readonly Sequence[] {
  return [...commandOperations, ...shopOperations].flatMap((run, seed) =>
    Object.entries(hindrances).map(([name, mishaps]) => ({
      name: `--case '${run}: ${name}'`,
      seed,
      nodes: 3,
      hasShop: shopOperations.includes(run),
      hasFolder: run.startsWith('spec '),
      steps: [{ run, ...mishaps }],
    })),
  )
}

/** Sequences in which each command directly follows each once. */
export function tours(): readonly Sequence[] {
  return toursOf('--tour', commandOperations, () => commandOperations)
}

/** The same for the pairs with a command for volumes or applications. */
export function toursWithShop(): readonly Sequence[] {
  const all = [...commandOperations.filter(fitsShop), ...shopOperations]
  const followers = (name: OperationName) => (shopOperations.includes(name) ? all : shopOperations)
  return toursOf('--shop --tour', all, followers).map((tour) => ({ ...tour, hasShop: true }))
}

/** A random Euler tour (Hierholzer), cut into pieces. */
function toursOf(
  flags: string,
  names: readonly OperationName[],
  followersOf: (name: OperationName) => readonly OperationName[],
): readonly Sequence[] {
  const random = stream(0, 'tour')
  const unused = new Map(names.map((name) => [name, random.sample(followersOf(name), Infinity)]))
  const path = names.slice(0, 1)
  const tour: OperationName[] = []
  while (path.length > 0) {
    const next = unused.get(path.at(-1)!)!.pop()
    if (next === undefined) tour.push(path.pop()!)
    else path.push(next)
  }
  return Array.from({ length: Math.ceil((tour.length - 1) / pairsPerTour) }, (_, index) =>
    sequenceOf(`${flags} ${index}`, index, tour.slice(index * pairsPerTour, (index + 1) * pairsPerTour + 1)),
  )
}
