import type { Exposure, Mutant } from './mutant.ts'

/** A machine of a running cluster is off for longer than it takes to count as dead, and comes back. */
const oneIsOff: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    boots: [0, 0, 0, 0, 0],
    faults: [
      { kind: 'power-cut', at: 45_000, forMs: 60_000, node: 0, keeps: true },
      { kind: 'power-cut', at: 125_000, forMs: 60_000, node: 1, keeps: true },
    ],
    horizonMs: 210_000,
  },
}

/** The operator wants one server instead of three. */
const fewerServers: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    controlPlane: 3,
    faults: [{ kind: 'order', at: 60_000, node: 0, controlPlane: 1, serial: 1 }],
    horizonMs: 90_000,
  },
}

/** Bugs in what should be next, with the judge blind in the same eye. */
export const plannerMutants: readonly Mutant[] = [
  {
    name: 'address-freed-on-silence',
    bug: 'the address of a machine that is silent is given to another one',
    file: 'src/core/planner/newcomers.ts',
    find: 'const addresses = addressesFor(roster, wanted.slice(0, room), crypto)',
    replace: `const heard = new Set(view.members.flatMap(({ record, liveness }) => (liveness === 'alive' ? record.nodeId : [])))
  const loud = roster.assignments.filter((one) => heard.has(one.nodeId))
  const addresses = addressesFor({ ...roster, assignments: loud }, wanted.slice(0, room), crypto)`,
    also: [
      {
        file: 'src/core/addresses/allocate.ts',
        find: 'return Number.parseInt(hash.slice(0, 12), 16) % size',
        replace: 'return Number.parseInt(hash.slice(0, 1), 16) % Math.min(1, size)',
      },
      {
        file: 'src/core/planner/judge-roster.ts',
        find: 'if (new Set(assignments.map((one) => one.address4)).size !== assignments.length) {',
        replace: 'if (new Set(assignments.map((one) => one.address4)).size > assignments.length) {',
      },
    ],
    breaks: ['S8'],
    exposure: { faults: 'hostile', nodes: 6 },
    seedsMax: 200,
  },
  {
    name: 'lan-address-taken-early',
    bug: 'a newcomer takes the LAN address of a node that is only silent',
    file: 'src/core/planner/lan.ts',
    find: 'const [given, predecessor] = [addresses.get(one.nodeId), predecessors.get(one.nodeId)]',
    replace: `const predecessor = predecessors.get(one.nodeId)
    const given = addresses.get(predecessor ?? one.nodeId)`,
    also: [
      {
        file: 'src/core/planner/judge.ts',
        find: 'judgeLan(parent, plan) ??',
        replace: '',
      },
    ],
    breaks: ['S8'],
    exposure: { faults: 'hostile', nodes: 6, fixed: { lan: 9 } },
    seedsMax: 200,
  },
  {
    name: 'silence-retires',
    bug: 'a machine that is off loses its name and its address, although nobody said that it is gone for good',
    file: 'src/core/planner/roster.ts',
    find: 'if (!isLeaver && !isBanned && request === undefined) continue',
    replace: "if (!isLeaver && request === undefined && leaver.nodeId === '') continue",
    breaks: ['S8'],
    exposure: oneIsOff,
    seedsMax: 20,
  },
  {
    name: 'address-goes-with-the-role',
    bug: 'a machine gets another address when its role changes',
    file: 'src/core/planner/draft.ts',
    find: 'assignment.nodeId === nodeId ? { ...assignment, role, reason } : assignment',
    replace: `assignment.nodeId === nodeId
      ? { ...assignment, role, reason, address4: assignment.address4.replace(/\\d+$/, (last) => String(Number(last) ^ 1)) }
      : assignment`,
    also: [
      {
        file: 'src/core/planner/judge-roster.ts',
        find: 'now.name === before.name && now.address4 === before.address4',
        replace: 'now.name === before.name',
      },
    ],
    breaks: ['S8'],
    exposure: { faults: 'clean', nodes: 5, fixed: { controlPlane: 5 } },
    seedsMax: 20,
  },
  {
    name: 'one-view-proves-a-death',
    bug: 'a machine is dead when one voter does not hear it, not when a majority attests it',
    file: 'src/core/planner/evidence.ts',
    find: 'const need = majorityOf(parent.voters.length)\n  const proofs',
    replace: 'const need = 1\n  const proofs',
    breaks: ['S6'],
    exposure: oneIsOff,
    seedsMax: 500,
  },
  {
    name: 'revokes-without-evidence',
    bug: 'a grant is revoked although no voter saw it stall',
    file: 'src/core/planner/evidence.ts',
    find: "const need = majorityOf(parent.voters.length)\n  const about = statementsOf(statements, 'stalled', parent)",
    replace: "const need = 0\n  const about = statementsOf(statements, 'stalled', parent)",
    breaks: ['S3', 'L2'],
    // Plan follows plan: a shorter wait for the cluster costs less, and is still twice as long as it needs.
    exposure: { faults: 'clean', nodes: 5, fixed: { horizonMs: 30_000, patienceMs: 120_000 } },
    seedsMax: 20,
  },
  {
    name: 'progress-does-not-count',
    bug: 'a grant is revoked although its initialiser goes on: its time runs from the grant, and not from its last word',
    file: 'src/core/node/statements.ts',
    find: 'said: new Set([...said, content]), at: this.#context.moment.now }',
    replace: 'said: new Set([...said, content]), at: this.#progress.at }',
    breaks: ['S6'],
    // k3s takes so long to start that the team needs more than the time of one step.
    exposure: {
      faults: 'clean',
      nodes: 5,
      fixed: { controlPlane: 3, k3s: { startMs: [20_000, 40_000], failure: 0, lostReply: 0 } },
    },
    seedsMax: 20,
  },
  {
    name: 'revocation-keeps-the-grant-number',
    bug: 'two teams hold one grant number',
    file: 'src/core/planner/next.ts',
    find: 'grant: { number: plan.header.generation + 1, team }',
    replace: 'grant: { number: previous?.number ?? plan.header.generation + 1, team }',
    also: [
      {
        file: 'src/core/planner/judge.ts',
        find: 'if (to.grant.number !== to.generation)',
        replace: 'if (to.grant.number > to.generation)',
      },
    ],
    breaks: ['S3', 'S4', 'S5', 'S14'],
    exposure: { faults: 'k3s', nodes: 5 },
    firstSeed: 43,
    seedsMax: 500,
  },
  {
    name: 'even-control-plane',
    bug: 'a change is closed although it leaves an even number of servers',
    file: 'src/core/planner/roles.ts',
    find: 'if (next !== undefined) return after([closed], next)\n    if (servers.length % 2 === 0)',
    replace: 'if (next !== undefined && servers.length < 0) return next\n    if (servers.length < 0)',
    also: [
      {
        file: 'src/core/planner/judge-control-plane.ts',
        find: 'return after.length % 2 === 1\n      ? undefined\n      : violation(',
        replace: 'return after.length > 0\n      ? undefined\n      : violation(',
      },
    ],
    breaks: ['S7'],
    exposure: { faults: 'clean', nodes: 5, fixed: { controlPlane: 5 } },
    seedsMax: 20,
  },
  {
    name: 'second-change-while-one-is-open',
    bug: 'a change of the control plane begins before etcd has carried out the one before',
    file: 'src/core/planner/roles.ts',
    find: 'if (matching !== undefined) {\n    const next',
    replace: `const early = matching === undefined ? openNext(input, lists[0], servers) : undefined
  if (early !== undefined) return early
  if (matching !== undefined) {
    const next`,
    also: [
      {
        file: 'src/core/planner/roles.ts',
        find: '(isExactly(members, servers)\n      ?',
        replace: '(members.length >= 0\n      ?',
      },
      {
        file: 'src/core/planner/judge-control-plane.ts',
        find: 'if (was !== null && !isDone(parent, was, is, lists) && !isOvertaken(parent, plan, was, is)) {',
        replace: 'if (was !== null && lists.length < 0) {',
      },
      {
        file: 'src/core/planner/judge-control-plane.ts',
        find: 'if (!lists.some(({ statement }) => isExactly(statement.members, kept))) {',
        replace: 'if (lists.length < 0 || kept.length < 0) {',
      },
    ],
    breaks: ['S6'],
    exposure: { faults: 'clean', nodes: 5, fixed: { controlPlane: 5 } },
    seedsMax: 200,
  },
  {
    name: 'two-servers-join-at-once',
    bug: 'two workers become servers in one plan, and only one of them is named as the change',
    file: 'src/core/planner/roles.ts',
    find: "assignments: withRole(input.assignments, spare.id, 'control-plane', cause),",
    replace: `assignments: spares
      .filter((one) => one === spare || servers.length + 2 <= target)
      .reduce((all, one) => withRole(all, one.id, 'control-plane', cause), input.assignments),`,
    also: [
      {
        file: 'src/core/planner/judge-control-plane.ts',
        find: 'promoted.length !== 1 || promoted[0]?.nodeId !== change.node',
        replace: 'promoted.every((one) => one.nodeId !== change.node)',
      },
      {
        file: 'src/core/planner/judge-control-plane.ts',
        find: 'const kept = serversOf(plan.body.assignments).filter((one) => one.nodeId !== change.node)',
        replace: 'const kept = serversOf(plan.body.assignments).filter((one) => !promoted.includes(one))',
      },
    ],
    breaks: ['S6'],
    exposure: { faults: 'clean', nodes: 5, fixed: { controlPlane: 5 } },
    seedsMax: 20,
  },
  {
    name: 'surplus-goes-at-once',
    bug: 'where fewer servers are wanted, two lose their role in one plan',
    file: 'src/core/planner/roles.ts',
    find: "victim && removal(input, list, victim, { code: 'too-many-servers', need })",
    replace: `victim &&
    removal({ ...input, assignments: withRole(input.assignments, candidates.find(({ id }) => id !== victim.nodeId)?.id ?? '', 'worker', { code: 'joined' }) }, list, victim, { code: 'too-many-servers', need })`,
    also: [
      {
        file: 'src/core/planner/judge-control-plane.ts',
        find: 'demoted.some((one) => one.nodeId !== change.node)',
        replace: 'demoted.every((one) => one.nodeId !== change.node)',
      },
    ],
    breaks: ['S6'],
    exposure: fewerServers,
    seedsMax: 20,
  },
  {
    name: 'removal-without-the-member-id',
    bug: 'a removal names a node and not its etcd member, so that it may hit a later life',
    file: 'src/core/planner/roles.ts',
    find: "openChange: { kind: 'remove', node: victim.nodeId, etcdMemberId: member.id },",
    replace: "openChange: { kind: 'remove', node: victim.nodeId, etcdMemberId: '' },",
    also: [
      {
        file: 'src/core/planner/judge-control-plane.ts',
        find: "if (change.etcdMemberId === '' || !named)",
        replace: "if (change.etcdMemberId !== '' && !named)",
      },
    ],
    breaks: ['S6'],
    exposure: oneIsOff,
    seedsMax: 200,
  },
  {
    name: 'order-of-input-matters',
    bug: 'the planner takes statements in the order in which they came',
    file: 'src/core/planner/evidence.ts',
    find: '.toSorted((a, b) => compareIds(a.signer, b.signer))',
    replace: '',
    breaks: ['S10'],
    exposure: { faults: 'clean', nodes: 5, fixed: { controlPlane: 5 } },
    firstSeed: 13,
    seedsMax: 20,
  },
  {
    name: 'nobody-takes-over',
    bug: 'only the leader of the last ballot proposes, dead or alive',
    file: 'src/core/consensus/pacing.ts',
    find: 'if (this.#wantedSince !== undefined) times.push(',
    replace:
      'if (this.#wantedSince !== undefined && (this.#leader ?? this.#self) === this.#self) times.push(',
    also: [
      {
        file: 'src/core/consensus/pacing.ts',
        find: 'if (unfinished && this.#acceptedAt !== undefined) {',
        replace: 'if (unfinished && this.#acceptedAt !== undefined && this.#leader === this.#self) {',
      },
    ],
    breaks: ['L2', 'L3', 'L6'],
    exposure: { faults: 'hostile', nodes: 5 },
    firstSeed: 16,
    seedsMax: 200,
  },
]
