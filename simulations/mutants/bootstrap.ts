import type { Unlike } from '../plan/plan.ts'
import { like } from './found-sites.ts'
import type { Exposure, Mutant } from './mutant.ts'

/** A machine that wakes up just when five others agree on a charter without it. */
const latecomer: Exposure = {
  faults: 'clean',
  nodes: 6,
  fixed: {
    bootstrap: { mode: 'auto' },
    boots: [0, 50, 100, 150, 200, 7_500],
    network: { delayMs: [50, 900], tail: 0, tailMs: [0, 0], loss: 0, duplicate: 0, stale: 0 },
    horizonMs: 30_000,
  },
}

/** Two machines suffice, and a cut makes two clusters of five; then it ends. */
const twoClusters: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    bootstrap: { mode: 'expect', expect: 2 },
    boots: [0, 0, 0, 0, 25_000],
    faults: [{ kind: 'cut', at: 0, forMs: 50_000, from: [0, 1], to: [2, 3, 4], oneWay: false }],
    horizonMs: 90_000,
  },
}

/** Four machines found a cluster, and the fifth one is not like them. */
function fourAnd(unlike: Omit<Unlike, 'node'>): Exposure {
  return {
    faults: 'clean',
    nodes: 5,
    fixed: { bootstrap: { mode: 'expect', expect: 4 }, unlike: [{ node: 4, ...unlike }] },
  }
}

/** Bugs in who may found a cluster, and whom a newcomer follows. */
export const bootstrapMutants: readonly Mutant[] = [
  {
    name: 'any-number-will-do',
    bug: 'a machine that waits for five founds a cluster of four',
    file: 'src/core/consensus/terms.ts',
    find: "if (a.mode === 'expect' && b.mode === 'expect') return a.expect === b.expect",
    replace: "if (a.mode === 'expect' && b.mode === 'expect') return true",
    breaks: ['S2'],
    exposure: fourAnd({ expect: 5 }),
    seedsMax: 20,
  },
  {
    name: 'any-spec-will-do',
    bug: 'a machine votes for a cluster with other settings than its own configuration has',
    file: 'src/core/node/bootstrap.ts',
    find: '    record.specHash === specHash &&\n',
    replace: '    specHash !== undefined &&\n',
    also: [
      {
        file: 'src/core/node/bootstrap.ts',
        find: 'asker.record.specHash !== situation.specHash',
        replace: "asker.record.specHash === ''",
      },
    ],
    breaks: ['S2'],
    exposure: fourAnd({ controlPlane: 1 }),
    seedsMax: 20,
  },
  {
    name: 'live-system-votes',
    bug: 'a machine on which nothing is installed founds a cluster, and forgets its vote with its power',
    file: 'src/core/node/bootstrap.ts',
    find: "  if (!durable) return no('NotInstalled', 'a machine booted from install media does not vote')\n",
    replace: '  void durable\n',
    also: [
      {
        file: 'src/core/node/bootstrap.ts',
        find: '    record.facts.durable &&\n',
        replace: '',
      },
    ],
    breaks: ['S2'],
    exposure: fourAnd({ live: true }),
    seedsMax: 20,
  },
  {
    name: 'init-beats-join',
    bug: 'a machine that was told of a certified plan votes for another charter',
    file: 'src/core/node/bootstrap.ts',
    find: "  if (planHeard) return no('PlanHeard', 'a cluster with this token already exists')\n",
    replace: '  void planHeard\n',
    breaks: ['S2'],
    exposure: like('announced-and-cut-off-14'),
    seedsMax: 200,
  },
  {
    name: 'crowd-not-refused',
    bug: '`expect: N` votes on although 2N machines are known, who could found two clusters',
    file: 'src/core/node/bootstrap.ts',
    find: 'if (counted < 2 * quorum) return undefined',
    replace: 'if (counted < 20 * quorum) return undefined',
    breaks: ['S2'],
    exposure: { faults: 'clean', nodes: 5, fixed: { bootstrap: { mode: 'expect', expect: 2 } } },
    firstSeed: 11,
    seedsMax: 20,
  },
  {
    name: 'anybody-may-vote',
    bug: '`voters: […]` founds a cluster with the votes of machines that are not listed',
    file: 'src/core/consensus/terms.ts',
    find: "    case 'voters':\n      return terms.list.includes(voter)\n",
    replace: "    case 'voters':\n      return true\n",
    also: [
      {
        file: 'src/core/node/bootstrap.ts',
        find: 'return terms.list.length > 0 ?',
        replace: "return terms.setting.mode === 'auto' ?",
      },
    ],
    breaks: ['S1', 'S2'],
    exposure: { faults: 'clean', nodes: 5, fixed: { bootstrap: { mode: 'voters', voters: [0, 1, 2] } } },
    seedsMax: 20,
  },
  {
    name: 'auto-without-the-view-test',
    bug: 'an `auto` voter promises although the list lacks machines that it knows',
    file: 'src/core/node/bootstrap.ts',
    find: 'if (counted.some((id) => !terms.list.includes(id))) {',
    replace: 'if (counted.some((id) => !terms.list.includes(id) && id === self)) {',
    breaks: ['S2'],
    exposure: latecomer,
    seedsMax: 200,
  },
  {
    name: 'auto-goes-on-unasked',
    bug: '`auto` founds a cluster without a machine that is only off, although nobody ordered that',
    file: 'src/core/node/decisions.ts',
    find: 'without: statements.without((signer) => this.#seen.has(signer)),',
    replace: `without: membership.view().members.flatMap(({ record, liveness }) =>
    liveness === 'dead' ? record.nodeId : [],
      ),`,
    breaks: ['S2'],
    exposure: {
      faults: 'clean',
      nodes: 5,
      fixed: {
        bootstrap: { mode: 'auto' },
        boots: [0, 0, 0, 0, 0],
        faults: [{ kind: 'power-cut', at: 4_000, forMs: 90_000, node: 4, keeps: true }],
        horizonMs: 60_000,
      },
    },
    seedsMax: 20,
  },
  {
    name: 'auto-view-forgets',
    bug: 'the view of `auto` begins anew at every start',
    file: 'src/core/node/seen.ts',
    find: 'decodeTree(seenCodec, stored).ids.filter(isNodeId)',
    replace: 'decodeTree(seenCodec, stored).ids.slice(0, 0)',
    breaks: ['S11'],
    exposure: { faults: 'hostile', nodes: 5 },
    seedsMax: 50,
  },
  {
    name: 'follows-the-higher-generation',
    bug: 'a node moves to a higher generation that does not descend from its own plan',
    file: 'src/core/node/follow.ts',
    find: 'const held = chain.newest === undefined ? this.#base(message.headers) : chain',
    replace: `const higher = (message.newest?.plan.header.generation ?? -1) >= chain.headers.length
    const foreign = message.headers[0]?.header.clusterId !== chain.newest?.plan.header.clusterId
    const held = chain.newest === undefined || (higher && foreign) ? this.#base(message.headers) : chain`,
    also: [{ file: 'src/core/node/vet.ts', find: 'if (gap !== undefined) return gap', replace: '' }],
    breaks: ['S11'],
    exposure: twoClusters,
    seedsMax: 200,
  },
  {
    name: 'follows-without-confirmation',
    bug: 'a newcomer follows a plan that no majority of its voters confirmed',
    file: 'src/core/node/follow.ts',
    find: 'const need = majorityOf(voters.length)',
    replace: 'const need = Math.min(0, majorityOf(voters.length))',
    breaks: ['S2'],
    exposure: { faults: 'hostile', nodes: 6 },
    seedsMax: 100,
  },
  {
    name: 'chain-not-persisted',
    bug: 'a node adopts a plan and does not write its header down',
    file: 'src/core/node/history.ts',
    find: "outbox.persist({ op: 'append', log: 'chain', value: link })",
    replace: 'void link',
    breaks: ['S11'],
    exposure: { faults: 'clean', nodes: 5 },
    seedsMax: 20,
  },
  {
    name: 'writes-nobody-down',
    bug: 'whom a machine has heard of is kept in memory alone',
    file: 'src/core/node/decisions.ts',
    find: '    this.#isSeenToWrite = true\n',
    replace: '    this.#isSeenToWrite = this.#seen.all().length < 2\n',
    breaks: ['S11'],
    exposure: { faults: 'clean', nodes: 5 },
    seedsMax: 5,
  },
  {
    name: 'order-to-found-is-told-once',
    bug: 'the order to found without some machines is sent once, and who misses it keeps to an older one',
    file: 'src/core/node/statements.ts',
    find: 'if (said.some(({ statement }) => isAppliedByPlan(statement))) return repeatMs',
    replace: 'void isAppliedByPlan',
    breaks: ['L1'],
    exposure: like('order-to-found-was-lost-2044878'),
    firstSeed: 11,
    seedsMax: 100,
  },
]
