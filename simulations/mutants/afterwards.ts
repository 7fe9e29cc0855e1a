import type { Plan, Trial } from '../plan/plan.ts'
import type { Edit, Exposure, Mutant } from './mutant.ts'
import { nobodyAsks, nobodyMakesWay, wordsAreSaidOnce } from './removals.ts'

/** A calm site of five, all of it healed, and then what it must bear. */
export function thenBears(trial: Trial, fixed: Partial<Plan> = {}): Exposure {
  return {
    faults: 'clean',
    nodes: 5,
    fixed: { controlPlane: 3, core: [0, 1, 2, 3, 4], trials: [trial], ...fixed },
  }
}

/** A machine is off for a moment, in which the operator gives an order that changes no role. */
const offDuringAnOrder: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    controlPlane: 3,
    boots: [0, 0, 0, 0, 0],
    faults: [
      { kind: 'power-cut', at: 60_000, forMs: 10_000, node: 4, keeps: true },
      { kind: 'order', at: 62_000, node: 0, controlPlane: 3, serial: 1 },
    ],
    horizonMs: 80_000,
  },
}

/** Nobody reads in a record which plan its node holds: that would make up for a missing announcement. */
const recordsNameNoPlan: Edit = {
  file: 'src/core/node/history.ts',
  find: 'if (!this.#connected.has(nodeId) || !(newer || this.#isAside(plan))) return false',
  replace: 'if (!newer || this.#connected.size > 0) return false',
}

/** Bugs that a cluster shows only once it is well. */
export const afterwardsMutants: readonly Mutant[] = [
  {
    name: 'dead-server-stays',
    bug: 'a dead server keeps its place although a spare is there',
    file: 'src/core/planner/roles.ts',
    find: ' || sparesFor(input, servers, gone).length > 0\n',
    replace: '\n',
    breaks: ['L3'],
    exposure: thenBears('server-dies'),
    seedsMax: 20,
  },
  {
    name: 'dead-after-a-quarter',
    bug: 'a silent server is attested dead after a quarter of `dead_after`',
    file: 'src/core/planner/deaths.ts',
    find: 'Math.max(graceUntil, member.since + deadAfterMs)',
    replace: 'Math.max(graceUntil, member.since + deadAfterMs / 4)',
    also: [
      {
        file: 'src/core/node/testimony.ts',
        find: "if (liveness === 'dead') times.push(Math.max(graceUntil, since + deadAfterMs))",
        replace: "if (liveness === 'dead') times.push(Math.max(graceUntil, since + deadAfterMs / 4))",
      },
    ],
    breaks: ['S6'],
    exposure: thenBears('server-dies'),
    seedsMax: 20,
  },
  {
    name: 'death-is-told-once',
    bug: 'a voter tells the others once that a server is dead, and never again if that was lost',
    ...wordsAreSaidOnce,
    breaks: ['L3'],
    exposure: thenBears('server-dies'),
    firstSeed: 6,
    seedsMax: 60,
  },
  {
    name: 'the-dead-wait-for-a-spare',
    bug: 'two dead servers of five stay in etcd as long as nobody can take their place',
    file: 'src/core/planner/roles.ts',
    find: 'surplus || dead.length > 1 || servers.length % 2 === 0 ||',
    replace: 'surplus ||',
    breaks: ['L3'],
    exposure: thenBears('two-servers-die', { controlPlane: 5 }),
    seedsMax: 20,
  },
  {
    name: 'the-halted-are-waited-for',
    bug: 'an addition stays open although its machine says that it has halted',
    file: 'src/core/planner/roles.ts',
    find: 'if (loss !== undefined && loss.memberId === undefined)',
    replace: "if (loss !== undefined && loss.memberId === 'nobody')",
    breaks: ['L3'],
    exposure: thenBears('successor-halts'),
    seedsMax: 20,
  },
  {
    name: 'the-hopeless-are-waited-for',
    bug: 'an addition stays open although k3s never starts on its machine and others could be servers',
    ...nobodyMakesWay,
    breaks: ['L3'],
    exposure: thenBears('successor-halts'),
    seedsMax: 20,
  },
  {
    name: 'three-servers-are-enough',
    bug: 'the control plane grows to three servers, whatever the spec asks for',
    file: 'src/core/planner/roles.ts',
    find: 'if (servers.length >= target || ',
    replace: 'if (servers.length >= Math.min(3, target) || ',
    breaks: ['L3'],
    exposure: thenBears('quiet', { controlPlane: 5 }),
    seedsMax: 20,
  },
  {
    name: 'zones-do-not-matter',
    bug: 'the best machines become servers, although all of them are in one room',
    file: 'src/core/planner/fitness.ts',
    find: '(held.get(one.zone) ?? 0) === fewest)',
    replace: '(held.get(one.zone) ?? 0) >= fewest)',
    breaks: ['L3'],
    exposure: thenBears('quiet', {
      unlike: ['a', 'a', 'a', 'b', 'c'].map((zone, node) => ({ node, zone })),
    }),
    seedsMax: 20,
  },
  {
    name: 'planner-follows-the-clock',
    bug: 'the plan says something else every ten seconds although nothing has happened',
    file: 'src/core/planner/next.ts',
    find: '  if (draft.done.length === 0) {\n',
    replace:
      "  const said = Math.floor(context.now / 10_000) % 2 === 0 ? 'tick' : 'tock'\n" +
      "  const isBored = context.plan.header.phase === 'active' && context.plan.header.openChange === null\n" +
      '  if (draft.done.length === 0 && isBored && draft.assignments[0]?.reason !== said) {\n' +
      '    const assignments = draft.assignments.map((one, index) => (index === 0 ? { ...one, reason: said } : one))\n' +
      "    return finish(context, { ...draft, assignments, done: [{ code: 'activated' }] })\n" +
      '  }\n' +
      '  if (draft.done.length === 0) {\n',
    breaks: ['L5'],
    exposure: thenBears('quiet'),
    seedsMax: 20,
  },
  {
    name: 'waits-for-a-dead-leader',
    bug: 'a leader that is known to be dead keeps its turn, and the next one waits for half a minute',
    file: 'src/core/consensus/pacing.ts',
    find: '    const step = this.#timers().leaderTimeoutMs\n',
    replace: '    const step = 10 * this.#timers().leaderTimeoutMs\n',
    also: [
      {
        file: 'src/core/consensus/pacing.ts',
        find: 'else if ((id === this.#leader || !listed) && alive(id)) rank++',
        replace: 'else if (id === this.#leader || (!listed && alive(id))) rank++',
      },
    ],
    breaks: ['L6'],
    exposure: thenBears('leader-dies'),
    seedsMax: 20,
  },
  {
    name: 'only-voters-are-told',
    bug: 'once the cluster is active, new plans are announced to voters only, and nobody reads of them in records',
    file: 'src/core/node/history.ts',
    find: '(peer) => isLeaver(peer) || (this.#holds.get(peer) ?? -1) < header.generation,',
    replace: `(peer) =>
    (this.#holds.get(peer) ?? -1) < header.generation &&
    (parent?.phase !== 'active' || header.voters.includes(peer)),`,
    also: [recordsNameNoPlan],
    breaks: ['L4'],
    // Of six machines one is no voter.
    exposure: { ...thenBears('leader-dies', { core: [0, 1, 2, 3, 4, 5] }), nodes: 6 },
    seedsMax: 20,
  },
  {
    name: 'missed-plan-stays-missed',
    bug: 'a machine that was off while a plan was certified is not told of it when it is back',
    file: 'src/core/node/history.ts',
    find: '    this.#connected.add(peer)\n    this.#announceTo(peer)\n',
    replace: '    this.#connected.add(peer)\n',
    also: [recordsNameNoPlan],
    breaks: ['L4'],
    exposure: offDuringAnOrder,
    seedsMax: 20,
  },
  {
    name: 'restarted-voters-wait-for-each-other',
    bug: 'a voter that waits for the word of the others gives none itself',
    file: 'src/core/consensus/consensus.ts',
    find: "      case 'vote-check': {\n",
    replace: `      case 'vote-check': {
    if (!this.#voteCheck.mayVote(this.#electorate.voters)) return
`,
    breaks: ['S15'],
    exposure: thenBears('power-cut'),
    seedsMax: 20,
  },
  {
    name: 'servers-wait-for-each-other',
    bug: 'a server that has its data starts only when another one is ready',
    file: 'src/core/k3s/run.ts',
    find: `  if (!input.overlayUp && !running) return waitForOverlay(record)
  const server = chooseServer(input, current, observation.hasEtcdData)`,
    replace: `  const others = serversOfPlan(input.plan).filter(
    ({ nodeId }) => input.peers.find((peer) => peer.id === nodeId)?.phase === 'k3s-ready' && nodeId !== input.self,
  )
  if ((!input.overlayUp || others.length === 0) && !running) return waitForOverlay(record)
  const server = chooseServer(input, current, observation.hasEtcdData)`,
    breaks: ['S15'],
    exposure: thenBears('power-cut'),
    seedsMax: 20,
  },
  {
    name: 'goodbye-not-persisted',
    bug: 'a machine that was allowed to leave forgets it with its power',
    file: 'src/core/node/requests.ts',
    find: "this.#context.outbox.persist({ op: 'put', key: 'leaving', value: { leaving: !cancel } })",
    replace: 'void cancel',
    breaks: ['L3'],
    exposure: thenBears('leave'),
    seedsMax: 20,
  },
  {
    name: 'accepted-order-is-not-persisted',
    bug: 'a machine forgets an order that it accepted while it was alone, if it restarts then',
    file: 'src/core/node/statements.ts',
    find: 'persist(keepRequests(this.#book.all()))\n    const audience',
    replace: 'persist({ op: "put", key: "orders", value: { orders: [] } })\n    const audience',
    breaks: ['L3'],
    exposure: thenBears('quiet', {
      boots: [0, 0, 0, 0, 0],
      faults: [
        { kind: 'cut', at: 60_000, forMs: 15_000, from: [0], to: [1, 2, 3, 4], oneWay: false },
        { kind: 'order', at: 65_000, node: 0, controlPlane: 3, serial: 1 },
        { kind: 'power-cut', at: 70_000, forMs: 2_000, node: 0, keeps: true },
      ],
      horizonMs: 80_000,
    }),
    seedsMax: 20,
  },
  {
    name: 'order-stays-where-it-was-given',
    bug: 'a machine that is no voter accepts an order and tells nobody',
    file: 'src/core/node/statements.ts',
    find: 'const audience = plan?.header.voters ?? view.members',
    replace: 'const audience = plan !== undefined ? [] : view.members',
    also: [
      {
        file: 'src/core/node/statements.ts',
        find: 'if (said.some(({ statement }) => isAppliedByPlan(statement))) return repeatMs',
        replace: 'void isAppliedByPlan',
      },
      {
        file: 'src/core/node/statements.ts',
        find: ' && !isSettingsRequest(signed.statement)) return',
        replace: ') return',
      },
    ],
    breaks: ['L3'],
    exposure: {
      faults: 'clean',
      nodes: 9,
      fixed: {
        core: [0, 1, 2, 3, 4, 5, 6, 7, 8],
        boots: [0, 0, 0, 0, 0, 0, 0, 0, 0],
        faults: [{ kind: 'order', at: 60_000, node: 0, controlPlane: 3, serial: 1 }],
        horizonMs: 70_000,
        trials: ['quiet'],
      },
    },
    firstSeed: 9,
    seedsMax: 60,
  },
  {
    name: 'leaves-again-at-its-next-start',
    bug: 'a machine that took its goodbye back stays only until it restarts',
    file: 'src/core/node/requests.ts',
    find: "this.#context.outbox.persist({ op: 'put', key: 'leaving', value: { leaving: !cancel } })",
    replace:
      "if (!cancel) this.#context.outbox.persist({ op: 'put', key: 'leaving', value: { leaving: true } })",
    breaks: ['L2'],
    exposure: {
      faults: 'clean',
      nodes: 5,
      fixed: {
        faults: [
          { kind: 'leave', at: 60_000, node: 0, staysAfterMs: 2_000 },
          { kind: 'power-cut', at: 70_000, forMs: 5_000, node: 0, keeps: true },
        ],
        horizonMs: 90_000,
      },
    },
    seedsMax: 20,
  },
  {
    name: 'waits-for-its-tombstone',
    bug: 'a server that was replaced while it was off waits for a tombstone that k3s may never write',
    file: 'src/core/k3s/run.ts',
    find: 'removed.has(observation.etcdMember ?? record.memberId)',
    replace: "removed.has('')",
    also: [nobodyAsks],
    breaks: ['L3'],
    exposure: thenBears('server-dies'),
    seedsMax: 20,
  },
  {
    name: 'leavers-go-together',
    bug: 'a second server leaves before anybody has followed the first one',
    file: 'src/core/planner/roles.ts',
    find: 'if (servers.length % 2 === 0 || servers.length === 1 ||',
    replace: 'if (servers.length === 1 ||',
    breaks: ['L3'],
    exposure: thenBears('leave-together'),
    seedsMax: 20,
  },
  {
    name: 'order-to-remove-is-ignored',
    bug: 'the voters attest no death of a worker that the operator removes',
    file: 'src/core/planner/deaths.ts',
    find: '      removed.has(subject)\n',
    replace: "      removed.has('')\n",
    also: [
      {
        file: 'src/core/planner/deaths.ts',
        find: '      header.voters.includes(subject) ||\n',
        replace: '',
      },
    ],
    breaks: ['L3'],
    exposure: thenBears('remove-worker'),
    seedsMax: 20,
  },
  {
    name: 'order-to-remove-lasts-one-plan',
    bug: 'an order to remove a machine is forgotten with the next plan, and a server needs more than one',
    file: 'src/core/node/statement-book.ts',
    find: 'return body.assignments.some((',
    replace: "return statement.kind === 'dead' && body.assignments.some((",
    breaks: ['L3'],
    exposure: thenBears('remove-server'),
    seedsMax: 20,
  },
  {
    name: 'order-to-remove-ends-with-the-power',
    bug: 'voters that have forgotten a dead node attest the end of another life than the one that the order names',
    file: 'src/core/planner/deaths.ts',
    find: 'incarnation: removed.get(subject) ?? anyLife',
    replace: 'incarnation: anyLife',
    breaks: ['L3'],
    exposure: thenBears('remove-worker'),
    seedsMax: 20,
  },
  {
    name: 'all-restart-at-once',
    bug: 'a k3s that is due for new flags waits for nobody',
    file: 'src/core/k3s/restart.ts',
    find: '  const { self, plan, peers, aliveNodes, observation } = input\n',
    replace: `  const { self, plan, peers, aliveNodes, observation } = input
  if (self !== '') return []
`,
    breaks: ['L3'],
    exposure: thenBears('new-flags'),
    seedsMax: 20,
  },
  {
    name: 'flags-wait-for-the-halted',
    bug: 'new flags wait for a server that has halted, although etcd can miss it and another one',
    file: 'src/core/k3s/restart.ts',
    find: 'const ignored = 2 * (halted.length + 1) < servers.length ? halted : []',
    replace: 'const ignored: readonly NodeId[] = []',
    breaks: ['L3'],
    exposure: thenBears('new-flags', { controlPlane: 5 }),
    seedsMax: 20,
  },
  {
    name: 'new-flags-count-before-the-restart',
    bug: 'a node notes new flags before k3s restarts with them, and forgets the restart if its agent ends in between',
    file: 'src/core/k3s/unit.ts',
    find: "const known = restart ? '' : flags",
    replace: 'const known = flags',
    breaks: ['L3'],
    exposure: thenBears('new-flags'),
    seedsMax: 100,
  },
  {
    name: 'agent-takes-k3s-with-it',
    bug: 'an agent that is stopped or upgraded stops k3s as well, and all pods of the machine with it',
    file: 'src/core/node.ts',
    find: 'if (this.#isGoingDown) return\n',
    replace: "if (this.#isGoingDown) return this.#outbox.push({ kind: 'k3s', step: { kind: 'stop' } })\n",
    breaks: ['S17'],
    exposure: { faults: 'crashes', nodes: 3 },
    firstSeed: 174,
    seedsMax: 300,
  },
]
