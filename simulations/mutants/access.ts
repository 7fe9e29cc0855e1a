import type { Plan } from '../plan/plan.ts'
import { thenBears } from './afterwards.ts'
import { foundOn } from './found-sites.ts'
import type { Edit, Exposure, Mutant } from './mutant.ts'

type Stranger = NonNullable<Plan['strangers']>[number]
type Lie = Extract<Plan['faults'][number], { kind: 'lie' }>['how']

/** A calm site with a voucher for all its machines, and two others that have the token alone. */
function besieged(stranger: Partial<Stranger> = {}, fixed: Partial<Plan> = {}): Exposure {
  const one: Stranger = { at: 5_000, how: 'replay', founds: false, ...stranger }
  return {
    faults: 'clean',
    nodes: 5,
    fixed: {
      admission: 'voucher',
      vouched: 5,
      controlPlane: 3,
      strangers: [one, one],
      boots: [0, 0, 0, 0, 0],
      horizonMs: 60_000,
      ...fixed,
    },
  }
}

/** A calm site in which the operator gives these orders, and some machines lie. */
function ordered(faults: Plan['faults'], how?: Lie, liars: readonly number[] = []): Exposure {
  const lies = liars.map((node) => ({ kind: 'lie', at: 45_000, forMs: 60_000, node, how: how! }) as const)
  return {
    faults: 'clean',
    nodes: 5,
    fixed: { controlPlane: 3, boots: [0, 0, 0, 0, 0], faults: [...lies, ...faults], horizonMs: 100_000 },
  }
}

/**
 * The disks are slow, so that the ban is heard long before a plan names it. Then all lose their power, and the first machine
 * that comes back finds nobody but the banned one.
 */
const restartBeforeThePlan: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    boots: [0, 0, 0, 0, 0],
    faults: [
      ...[1, 2, 3].map(
        (node) => ({ kind: 'slow-disk', at: 69_000, forMs: 20_000, node, syncMs: 4_000 }) as const,
      ),
      { kind: 'ban', at: 70_000, node: 0, whom: [4] },
      { kind: 'power-cut', at: 77_000, forMs: 200, node: 1, keeps: true },
      ...[0, 2, 3].map(
        (node) => ({ kind: 'power-cut', at: 77_000, forMs: 20_000, node, keeps: true }) as const,
      ),
    ],
    horizonMs: 100_000,
  },
}

/** A machine says goodbye, and stays after all when it is out of the plan. */
const leaverThatReturns = besieged(
  {},
  {
    strangers: [],
    vouched: 9,
    faults: [{ kind: 'leave', at: 60_000, node: 4, staysAfterMs: 70_000 }],
    horizonMs: 150_000,
  },
)

/** The last machine comes when the others have bootstrapped the cluster. */
function latecomer(fixed: Partial<Plan>): Exposure {
  const boots = [0, 0, 0, 0, 40_000]
  return besieged({}, { strangers: [], bootstrap: { mode: 'expect', expect: 4 }, boots, ...fixed })
}

/** All clocks are a day behind. The voucher expires, the operator admits a node by hand, and another one has the voucher. */
const slowClocks = latecomer({
  bootstrap: { mode: 'expect', expect: 3 },
  boots: [0, 0, 0, 35_000, 80_000],
  voucherEndsAt: 20_000,
  dateErrors: Array.from({ length: 5 }, () => -86_400),
  faults: [
    { kind: 'admission', at: 25_000, node: 0, admission: 'approve' },
    { kind: 'admission', at: 65_000, node: 0, admission: 'voucher' },
  ],
  horizonMs: 90_000,
})

/** Nobody who asks a stranger is told to wait for machines that the operator let in. */
const everybodyCounts: Edit = {
  file: 'src/core/node.ts',
  find: 'isLetIn: (id) => this.#admission.isInside(id),',
  replace: 'isLetIn: () => true,',
}

/** Bugs in who belongs to a cluster. */
export const accessMutants: readonly Mutant[] = [
  {
    name: 'pass-not-verified',
    bug: 'a pass in the name of the operator counts, whoever signed it',
    file: 'src/core/model/access.ts',
    find: "if (!crypto.verifyOperator(pass.signer, 'muster/order/1', claim, pass.signature)) return false",
    replace: 'if (claim === undefined) return false',
    breaks: ['S19'],
    exposure: besieged(),
    seedsMax: 10,
  },
  {
    name: 'pass-for-anybody',
    bug: 'a pass does not name its machine, and another one shows it as well',
    file: 'src/core/model/access.ts',
    find: "return { kind: 'admit', networkId, subject: nodeId, serial }",
    replace: "return { kind: 'admit', networkId, subject: nodeId.slice(0, 1), serial }",
    breaks: ['S19'],
    exposure: besieged({}, { vouched: 9 }),
    seedsMax: 10,
  },
  {
    name: 'old-pass-lets-in-again',
    bug: 'a machine that was retired comes in again with the pass that it had',
    file: 'src/core/planner/access.ts',
    find: 'return pass.serial > (previous?.after ?? -1)',
    replace: 'return pass.serial > -1 || previous === undefined',
    breaks: ['S19'],
    exposure: leaverThatReturns,
    seedsMax: 10,
  },
  {
    name: 'voucher-without-limit',
    bug: 'a voucher lets in any number of machines',
    file: 'src/core/planner/access.ts',
    find: 'const isFull = (used.get(voucher.key) ?? 0) >= voucher.machines',
    replace: 'const isFull = voucher.machines === 0',
    also: [
      {
        file: 'src/core/planner/judge-access.ts',
        find: 'const full = access.vouchers.find(({ voucher, used }) => used > voucher.machines)',
        replace: 'const full = access.vouchers.find(({ voucher }) => voucher.machines === 0)',
      },
    ],
    breaks: ['S19'],
    exposure: besieged({}, { vouched: 4, bootstrap: { mode: 'expect', expect: 4 }, strangers: [] }),
    seedsMax: 10,
  },
  {
    name: 'voucher-never-expires',
    bug: 'a voucher admits nodes after its date',
    file: 'src/core/planner/access.ts',
    find: "if (clock > voucher.until) return 'voucher-over'",
    replace: '',
    breaks: ['S19'],
    exposure: latecomer({ voucherEndsAt: 20_000 }),
    seedsMax: 5,
  },
  {
    name: 'slow-clock-is-believed',
    bug: 'a slow clock makes a voucher valid that had expired when the newest pass of the plan was signed',
    file: 'src/core/planner/access.ts',
    find: 'return Math.max(clock, Math.floor(newestPass / 1_000))',
    replace: 'return clock',
    breaks: ['S19'],
    exposure: slowClocks,
    seedsMax: 5,
  },
  {
    name: 'used-up-voucher-is-inside',
    bug: 'a node with a used-up voucher gets no place, but the plan and all records',
    file: 'src/core/node/admission-control.ts',
    find: 'return assigned.has(id) || this.#faultOf(record) === undefined',
    replace: "return assigned.has(id) || this.#faultOf(record) !== 'no-pass'",
    breaks: ['S19'],
    exposure: latecomer({ vouched: 4 }),
    seedsMax: 5,
  },
  {
    name: 'surplus-blocks-the-charter',
    bug: 'no charter is drafted while one more node has promised than the voucher is for',
    file: 'src/core/planner/charter.ts',
    find: 'admitted.length < (input.quorum ?? promisers.length)',
    replace: 'admitted.length < promisers.length',
    breaks: ['L1'],
    exposure: foundOn('more-nodes-than-the-voucher-779001902'),
    seedsMax: 1,
  },
  {
    name: 'banned-node-stays-in-the-overlay',
    bug: 'a banned node keeps its routes until a plan retires it',
    file: 'src/core/overlay/build-intent.ts',
    find: ' || banned.includes(nodeId)) continue',
    replace: ') continue',
    breaks: ['S20'],
    exposure: { ...thenBears('ban', { core: [0, 1, 2] }), nodes: 3 },
    seedsMax: 5,
  },
  {
    name: 'banned-record-stops-the-rollout',
    bug: 'a newer plan that the record of a banned node claims keeps all nodes from restarting',
    file: 'src/core/planner/newest.ts',
    find: `liveness !== 'left' &&
      assignmentOf(body, nodeId) !== undefined`,
    replace: 'true',
    breaks: ['L8'],
    exposure: ordered(
      [
        { kind: 'order', at: 50_000, node: 0, controlPlane: 3, serial: 1, flags: true },
        { kind: 'ban', at: 80_000, node: 0, whom: [4] },
        { kind: 'roll-out', at: 95_000, node: 0, how: 'config' },
      ],
      'false-plan',
      [4],
    ),
    seedsMax: 5,
  },
  {
    name: 'guest-is-heard',
    bug: 'what a machine outside says of ballots, statements and others counts',
    file: 'src/core/node/admission-control.ts',
    find: `        return message.signed.statement.kind === 'admit' ? message : undefined
      default:
        return undefined`,
    replace: `        return message
      default:
        return message`,
    also: [
      {
        file: 'src/core/node.ts',
        find: 'if (this.#admission.maySend(output.to, output.message)) ',
        replace: '',
      },
    ],
    breaks: ['S19'],
    exposure: besieged(),
    seedsMax: 10,
  },
  {
    name: 'guest-gossips',
    bug: 'records that a machine outside hands on are believed',
    file: 'src/core/node/admission-control.ts',
    find: "return own && this.#takeRecord(from, own, { kind: 'hello', record: own })",
    replace: 'return own && message',
    breaks: ['S19'],
    exposure: besieged(),
    seedsMax: 10,
  },
  {
    name: 'guest-counts-at-the-founding',
    bug: 'before there is a plan, every machine with the token is a member',
    file: 'src/core/node/admission-control.ts',
    find: 'return !this.isClosed || id === this.#context.init.self || this.#belongs(id, this.#sources.record(id))',
    replace:
      'return this.#plan === undefined || !this.isClosed || id === this.#context.init.self || this.#belongs(id, this.#sources.record(id))',
    breaks: ['S19'],
    exposure: besieged({ at: 0 }, { boots: [0, 0, 0, 0, 20_000] }),
    seedsMax: 10,
  },
  {
    name: 'guest-reads-the-plan',
    bug: 'a machine outside gets the plan, with all names and addresses',
    file: 'src/core/node/admission-control.ts',
    find: 'return this.#plan?.body.retired.some(({ nodeId }) => nodeId === id) === true',
    replace: 'return this.#plan?.body.retired.some(({ nodeId }) => nodeId === id) !== undefined',
    breaks: ['S19'],
    exposure: besieged(),
    seedsMax: 10,
  },
  {
    name: 'founding-of-strangers',
    bug: 'a machine without a plan follows the first cluster that it hears of, whoever founded it',
    file: 'src/core/node.ts',
    find: 'vetPlan(init, held, offered, (id) => this.#admission.isInside(id), this.#history.refused),',
    replace: '(held.newest === undefined ? undefined : vetPlan(init, held, offered, () => true)),',
    also: [everybodyCounts],
    breaks: ['S22'],
    exposure: besieged({ at: 0, founds: true }, { boots: [9_000, 9_000, 9_000, 9_000, 9_000] }),
    seedsMax: 10,
  },
  {
    name: 'follower-does-not-judge',
    bug: 'a node follows whatever a majority of the voters has certified',
    file: 'src/core/node/vet.ts',
    find: 'if (!verdict.ok) return verdict\n  const gap',
    replace: 'const gap',
    breaks: ['S20', 'S21', 'S22'],
    exposure: ordered([], 'conspire', [0, 1, 2]),
    seedsMax: 10,
  },
  {
    name: 'ban-is-not-kept',
    bug: 'a node that has heard of a ban forgets it when it restarts before a plan names it',
    file: 'src/core/node/statements.ts',
    find: "if (kind === 'ban') this.#context.outbox.persist(keepRequests(this.#book.all()))",
    replace: '',
    breaks: ['S20'],
    exposure: restartBeforeThePlan,
    seedsMax: 10,
  },
  {
    name: 'ban-ends-with-a-restart',
    bug: 'a node that starts again knows the bans of orders, and not those of its plan',
    file: 'src/core/node/admission-control.ts',
    find: 'const all = sortedIds([...(plan === undefined ? [] : accessOf(plan.body).banned), ...requested])',
    replace: 'const all = sortedIds(requested)',
    breaks: ['S20'],
    exposure: ordered([
      { kind: 'ban', at: 60_000, node: 0, whom: [4] },
      { kind: 'power-cut', at: 70_000, forMs: 1_000, node: 1, keeps: true },
    ]),
    seedsMax: 10,
  },
  {
    name: 'ban-is-not-passed-on',
    bug: 'only voters hear of a ban at once; the others wait for the plan',
    file: 'src/core/node/statements.ts',
    find: "if (kind !== 'ban' && kind !== 'admit' &&",
    replace: "if (kind !== 'admit' &&",
    also: [
      {
        file: 'src/core/node/statements.ts',
        find: 'for (const peer of others)',
        replace: 'for (const peer of others.slice(0, 0))',
      },
    ],
    breaks: ['L7'],
    exposure: { ...thenBears('ban', { core: [0, 1, 2, 3, 4, 5] }), nodes: 6 },
    seedsMax: 40,
  },
  {
    name: 'banned-voter-keeps-its-vote',
    bug: 'the plan that names a ban leaves the node among the voters',
    file: 'src/core/planner/voters.ts',
    find: 'let voters = current.filter((id) => !retired.has(id) && !banned.has(id))',
    replace: 'let voters = current.filter((id) => !retired.has(id))',
    breaks: ['S20'],
    exposure: ordered([{ kind: 'ban', at: 60_000, node: 0, whom: [4] }]),
    seedsMax: 10,
  },
  {
    name: 'banned-server-stays',
    bug: 'a banned server keeps its role and its member of etcd',
    file: 'src/core/planner/planning-context.ts',
    find: 'deaths: withBanned(attested, [...banned]),',
    replace: 'deaths: new Map([...withBanned(attested, [])].filter(([id]) => !banned.has(id))),',
    also: [
      {
        file: 'src/core/planner/roles.ts',
        find: "if (isBanned(server.nodeId)) return { end: 'banned', proof: [] }",
        replace: 'if (isBanned(server.nodeId)) return undefined',
      },
    ],
    breaks: ['L7'],
    exposure: thenBears('ban'),
    seedsMax: 10,
  },
  {
    name: 'any-secret-is-taken',
    bug: 'a member takes every secret that another one hands to it',
    file: 'src/core/node/keyring.ts',
    find: 'if (!isNamed) return false',
    replace: '',
    breaks: ['S21'],
    exposure: ordered([], 'false-secret', [0]),
    seedsMax: 10,
  },
  {
    name: 'former-secret-ends-at-once',
    bug: 'the former secret opens nothing any more as soon as the plan names another one',
    file: 'src/core/node/keyring.ts',
    find: 'const previous = body.assignments.some(({ nodeId }) => lacks(nodeId))',
    replace: "const previous = body.assignments.some(({ nodeId }) => lacks(nodeId) && nodeId === '')",
    breaks: ['L7'],
    exposure: thenBears('new-secret'),
    seedsMax: 10,
  },
  {
    name: 'secret-that-nobody-has',
    bug: 'a voter proposes a secret that it has only heard of',
    file: 'src/core/planner/access.ts',
    find: '.filter(({ statement }) => statement.secret === secret || secrets.includes(statement.secret))',
    replace: '.filter(({ statement }) => statement.secret !== secret || secrets.length > 0)',
    breaks: ['S21'],
    exposure: ordered([{ kind: 'rotate', at: 60_000, node: 0 }]),
    firstSeed: 14,
    seedsMax: 20,
  },
  {
    name: 'removed-key-still-orders',
    bug: 'the operator key of the founding gives orders after another one has replaced it',
    file: 'src/core/node/statements.ts',
    find: 'operators: plan === undefined ? operators : accessOf(plan.body).operators,',
    replace: 'operators: plan === undefined ? operators : [...accessOf(plan.body).operators, ...operators],',
    also: [
      {
        file: 'src/core/planner/judge.ts',
        find: 'const { operators } = accessOf((parent ?? plan).body)',
        replace:
          'const operators = [...accessOf((parent ?? plan).body).operators, (parent ?? plan).body.operatorKey]',
      },
      {
        file: 'src/core/planner/access.ts',
        find: 'const isByOperator = ({ signer }: SignedStatement): boolean => operators.includes(signer)',
        replace:
          'const isByOperator = ({ signer }: SignedStatement): boolean => [...operators, parent.body.operatorKey].includes(signer)',
      },
      {
        file: 'src/core/model/trust.ts',
        find: 'return isOldSecret || operators.some((key) => keys.includes(key))',
        replace: 'return isOldSecret',
      },
    ],
    breaks: ['S9', 'S21'],
    exposure: ordered([{ kind: 'replace-key', at: 50_000, node: 1 }], 'old-key', [0]),
    seedsMax: 20,
  },
]
