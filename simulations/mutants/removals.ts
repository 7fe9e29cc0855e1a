import { foundOn, like } from './found-sites.ts'
import type { Edit, Exposure, Mutant } from './mutant.ts'

/** The operator wants one server instead of three, and before the first is out another one dies: etcd's steps fail often here. */
const deathBesideARemoval: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    controlPlane: 3,
    k3s: { startMs: [1_000, 3_000], failure: 0.6, lostReply: 0 },
    faults: [
      { kind: 'order', at: 60_000, node: 4, controlPlane: 1, serial: 1 },
      { kind: 'power-cut', at: 60_600, forMs: 3_600_000, node: 1, keeps: true },
    ],
    horizonMs: 90_000,
    core: [0, 2, 3, 4],
  },
}

/** While the control plane grows, one server says goodbye and another one dies. */
const leaverBesideADeath: Exposure = {
  faults: 'clean',
  nodes: 6,
  fixed: {
    controlPlane: 5,
    k3s: { startMs: [1_000, 8_000], failure: 0.2, lostReply: 0 },
    faults: [
      { kind: 'leave', at: 43_000, node: 2 },
      { kind: 'power-cut', at: 45_000, forMs: 3_600_000, node: 4, keeps: true },
    ],
    horizonMs: 90_000,
    core: [0, 1, 2, 3, 5],
  },
}

/**
 * Two workers are to become servers, but their k3s hangs and nobody hears of them: their additions are given up. Then k3s
 * goes on and one of them joins etcd, a second before it hears that it should not, with lists that do not show it yet.
 */
const joinsUnheard: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    bootstrap: { mode: 'expect', expect: 3 },
    controlPlane: 3,
    boots: [0, 0, 0, 25_000, 25_000],
    k3s: { startMs: [1_000, 3_000], failure: 0, lostReply: 0 },
    faults: [
      { kind: 'order', at: 60_000, node: 0, controlPlane: 5, serial: 1 },
      { kind: 'k3s-hang', at: 58_000, forMs: 31_000, node: 3 },
      { kind: 'k3s-hang', at: 58_000, forMs: 31_000, node: 4 },
      { kind: 'clog', at: 60_400, forMs: 29_600, from: [0, 1, 2], to: [3, 4] },
      { kind: 'clog', at: 60_400, forMs: 29_600, from: [3, 4], to: [0, 1, 2] },
    ],
    horizonMs: 110_000,
    core: [0, 1, 2, 3, 4],
  },
}

/** A new server that cannot join waits for ever: it would make up for what keeps it from joining. */
export const nobodyMakesWay: Edit = {
  file: 'src/core/node/newcomer.ts',
  find: 'return sparesIn(view, plan, [self]).some((member) => isUntried(member, plan))',
  replace: 'return view.members.length === 0',
}

/** A member whose etcd is silent never asks whether it was removed: that would make up for what keeps it waiting. */
export const nobodyAsks: Edit = {
  file: 'src/core/k3s/run.ts',
  find: "return { kind: 'confirm-removal', memberId, servers }",
  replace: "return servers.includes(memberId) ? { kind: 'confirm-removal', memberId, servers } : undefined",
}

/** No word is repeated once the cluster is active. */
export const wordsAreSaidOnce: Edit = {
  file: 'src/core/node/statements.ts',
  find: '? remindMs : Number.POSITIVE_INFINITY',
  replace: '? 1_000 * remindMs : Number.POSITIVE_INFINITY',
}

/** Bugs in how members leave etcd (docs/internals/decisions/0013 to 0016), or stay in it twice. */
export const removalMutants: readonly Mutant[] = [
  {
    name: 'clears-without-a-tombstone',
    bug: 'a server that lost its role puts its data away because the lists of others do not show it',
    file: 'src/core/k3s/run.ts',
    find: "if (!assigned && absence(input, record) === 'absent')",
    replace: "if (absence(input, record) === 'absent')",
    breaks: ['S13'],
    exposure: joinsUnheard,
    seedsMax: 60,
  },
  {
    name: 'leftover-waits-for-the-change',
    bug: 'a member that no plan wanted is removed only when etcd equals the plan, which it never does',
    file: 'src/core/planner/roles.ts',
    find: 'const leftover = past && blocked(input, servers) === undefined ? removeLeftover(input, past) : undefined',
    replace:
      'const leftover = past && blocked(input, servers) !== undefined ? removeLeftover(input, past) : undefined',
    breaks: ['L2'],
    exposure: like('cleared-too-early-70309'),
    firstSeed: 181,
    seedsMax: 200,
  },
  {
    name: 'death-waits-for-a-removal',
    bug: 'a dead server is removed only after the removal of another one that etcd refuses',
    file: 'src/core/planner/roles.ts',
    find: 'if (input.inGrace || !input.etcdAnswers) return undefined\n  const up',
    replace: 'if (input.inGrace || !input.etcdAnswers || leaving !== "") return undefined\n  const up',
    breaks: ['L2'],
    exposure: deathBesideARemoval,
    firstSeed: 18,
    seedsMax: 100,
  },
  {
    name: 'lost-data-not-said',
    bug: 'a server whose k3s data were deleted halts and tells nobody',
    file: 'src/core/k3s/run.ts',
    find: "blocked: memberId !== '' && member === 'present' ? { ...halted, say: { lost } } : halted,",
    replace: 'blocked: halted,',
    breaks: ['L2'],
    exposure: foundOn('lost-data-101950'),
    seedsMax: 1,
  },
  {
    name: 'leaver-counts-as-gone',
    bug: 'a server that said goodbye and still serves does not count for the quorum of etcd',
    file: 'src/core/planner/roles.ts',
    find: 'return input.leaving.has(one.nodeId) || (',
    replace: "return input.leaving.has('') || (",
    also: [nobodyMakesWay],
    breaks: ['L2'],
    exposure: leaverBesideADeath,
    seedsMax: 300,
  },
  {
    name: 'blind-leader-takes-etcd-for-lost',
    bug: 'a leader that halted and so sees no etcd says that etcd has no quorum, and does nothing about its own lost data',
    file: 'src/core/planner/next.ts',
    find: "return own?.role === 'control-plane' && !halted(self)",
    replace: "return own?.role === 'control-plane' && (!halted(self) || self !== '')",
    also: [
      // Repeated often enough, its word that the data are lost would reach a voter that helps.
      wordsAreSaidOnce,
    ],
    breaks: ['L2'],
    exposure: like('blind-leader-200454'),
    firstSeed: 7,
    seedsMax: 200,
  },
  {
    name: 'former-servers-never-return',
    bug: 'the last server by the plan has lost its data, and those that etcd still has besides do not get their role back',
    file: 'src/core/planner/roles.ts',
    find: '?? takeBack(input, servers))',
    replace: '?? undefined)',
    breaks: ['L2'],
    exposure: foundOn('only-server-loses-its-data-10388'),
    seedsMax: 1,
  },
  {
    name: 'returned-member-counts-as-removed',
    bug: 'a server that got its role back puts its data away, because a plan once wanted its member to be removed',
    file: 'src/core/k3s/removals.ts',
    find: "if (change?.kind === 'return' && change.node === node) leaving = []",
    replace: "if (change?.kind === 'return' && node === '') leaving = []",
    breaks: ['S13'],
    exposure: foundOn('only-server-loses-its-data-10388'),
    seedsMax: 1,
  },
  {
    name: 'forgets-a-grant-while-k3s-starts',
    bug: 'a grant that is revoked while its k3s is being started is forgotten, and its data count as those of the next one',
    file: 'src/core/k3s/decide.ts',
    find: "return !busy && !isDirty(observation) && observation.configured === ''",
    replace: "return (!busy || busy) && !isDirty(observation) && observation.configured === ''",
    breaks: ['S4', 'S14', 'L2'],
    exposure: like('revoked-while-starting-305103'),
    firstSeed: 174,
    seedsMax: 300,
  },
  {
    name: 'old-twin-stays',
    bug: 'of two machines with one key the one with the older disk runs k3s on',
    file: 'src/core/node/execution.ts',
    find: 'this.#isReplaced ||= isOlder',
    replace: 'this.#isReplaced &&= isOlder',
    breaks: ['L2', 'S16'],
    exposure: foundOn('two-of-one-key-773443'),
    seedsMax: 1,
  },
  {
    name: 'nobody-vouches-for-a-leaver',
    bug: 'a server that is leaving wakes up in another machine, and gets neither its key back nor out of etcd',
    file: 'src/core/node/moved-keys.ts',
    find: "member?.liveness === 'alive' || member?.liveness === 'left'",
    replace: "member?.liveness === 'alive'",
    breaks: ['L2'],
    exposure: foundOn('leaver-in-another-machine-2127758'),
    seedsMax: 1,
  },
  {
    name: 'newcomer-does-not-name-its-member',
    bug: 'a new server whose data are gone says that it never joined, and etcd lists its member for ever',
    file: 'src/core/k3s/decide.ts',
    find: 'const hasLostData = decision.say.lost !== undefined',
    replace: 'const hasLostData = generation < 0',
    also: [
      {
        file: 'src/core/k3s/decide.ts',
        find: 'say: { ...decision.say, cannotJoin }',
        replace: 'say: { cannotJoin }',
      },
    ],
    breaks: ['L2'],
    exposure: foundOn('joined-and-lost-its-data-2140649'),
    seedsMax: 1,
  },
  {
    name: 'newcomer-gives-up-while-it-joins',
    bug: 'a new server loses its k3s binary and says that it will not join, while its k3s runs on and joins',
    file: 'src/core/k3s/decide.ts',
    find: 'unitAlive(observation) && !observation.runsAgent',
    replace: 'generation < 0',
    also: [
      {
        file: 'src/core/k3s/decide.ts',
        find: ' || observation.hasEtcdData)\n    return decision',
        replace: ')\n    return decision',
      },
    ],
    breaks: ['L2'],
    exposure: like('gave-up-while-joining-2151611'),
    firstSeed: 541,
    seedsMax: 600,
  },
]
