import type { Exposure, Mutant } from './mutant.ts'

/** A calm site that wants three servers, in which these machines are witnesses. */
function withWitnesses(nodes: number, witnesses: readonly number[]): Exposure {
  const unlike = witnesses.map((node) => ({ node, witness: true }))
  return { faults: 'clean', nodes, fixed: { controlPlane: 3, unlike, horizonMs: 90_000 } }
}

/** Bugs in the role `witness`. */
export const witnessMutants: readonly Mutant[] = [
  {
    name: 'witness-is-an-initial-server',
    bug: 'a witness offers itself as a full server',
    file: 'src/core/node/own-record.ts',
    find: "isWitness ? { ...facts, roles: ['worker'] } : facts",
    replace: 'facts',
    breaks: ['S7'],
    exposure: withWitnesses(3, [2]),
    seedsMax: 5,
  },
  {
    name: 'two-witnesses',
    bug: 'every witness counts as a spare, so that the only API is not redundant',
    file: 'src/core/planner/witness.ts',
    find: 'spares.filter((spare) => spare.isWitness !== true || spare === witness)',
    replace: 'spares',
    breaks: ['S7'],
    exposure: withWitnesses(3, [1, 2]),
    seedsMax: 5,
  },
]
