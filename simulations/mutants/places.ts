import type { Exposure, Mutant } from './mutant.ts'

/** A calm site whose machines stand in these places. The first one is reachable. */
function inPlaces(places: readonly number[], fixed: Exposure['fixed'] = {}): Exposure {
  const where = places.map((place, index) => ({ place, isReachable: index === 0 }))
  return {
    faults: 'clean',
    nodes: places.length,
    fixed: { controlPlane: 3, places: where, horizonMs: 90_000, ...fixed },
  }
}

/** Bugs in where servers and voters are chosen. */
export const placeMutants: readonly Mutant[] = [
  {
    name: 'charter-ignores-places',
    bug: 'the charter takes its voters from all places',
    file: 'src/core/planner/charter.ts',
    find: 'admitted.filter(isAtHome)',
    replace: 'admitted',
    breaks: ['S26'],
    exposure: inPlaces([0, 1, 2]),
    seedsMax: 3,
  },
  {
    name: 'remote-worker-is-promoted',
    bug: 'the control plane grows into other places',
    file: 'src/core/planner/next.ts',
    find: 'able.filter(context.together)',
    replace: 'able',
    breaks: ['S26'],
    exposure: inPlaces([0, 1, 1, 2]),
    seedsMax: 3,
  },
  {
    name: 'stretched-through-a-relay',
    bug: 'a node with `stretch` becomes a server although it needs a relay',
    file: 'src/core/planner/together.ts',
    find: ' && reachesAll(id))',
    replace: ')',
    breaks: ['S26'],
    exposure: inPlaces([0, 1, 2], { unlike: [0, 1, 2].map((node) => ({ node, stretch: true })) }),
    seedsMax: 3,
  },
]
