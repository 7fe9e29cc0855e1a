import type { Command, Fault, Plan } from '../plan/plan.ts'
import type { Exposure, Mutant } from './mutant.ts'

/** A calm site of three servers that has data, and these faults. */
function site(faults: readonly Fault[], more: Partial<Plan> = {}): Exposure {
  const horizonMs = Math.max(...faults.map(({ at }) => at)) + 10_000
  const k3s: Plan['k3s'] = { startMs: [1_000, 2_000], failure: 0, lostReply: 0 }
  const fixed = { hasData: true, boots: [0, 0, 0], k3s, faults: [...faults], horizonMs, ...more }
  return { faults: 'clean', nodes: 3, fixed }
}

function command(at: number, node: number, how: Command['how'], more: Partial<Command> = {}): Fault {
  return { kind: 'command', at, node, how, ...more }
}

/** Machine 0 is cut off from the two others. */
function cut(at: number, forMs: number): Fault {
  return { kind: 'cut', at, forMs, from: [0], to: [1, 2], oneWay: false }
}

const off = (node: number): Fault => ({ kind: 'power-cut', at: 25_000, forMs: 600_000, node, keeps: true })
const recovered = [off(1), off(2), command(35_000, 0, 'recover')]
/** Two operators restore at the same moment, each on one of the survivors. */
const threeOfFiveDie: Exposure = {
  ...site([off(2), off(3), off(4), command(45_000, 0, 'restore'), command(45_000, 1, 'restore')], {
    boots: [0, 0, 0, 0, 0],
    controlPlane: 5,
  }),
  nodes: 5,
}
/** The majority serves on for long, and then the two sides meet. */
const servedApart = site([cut(25_000, 55_000), command(35_000, 0, 'recover')], { horizonMs: 90_000 })

/** Bugs in restore, recovery, new keys and healing: at least one for each of R1 to R10. */
export const epochMutants: readonly Mutant[] = [
  {
    name: 'any-key-begins-an-epoch',
    bug: 'a request for an epoch only needs a valid signature',
    file: 'src/core/planner/epoch.ts',
    find: 'refusalOf(trustOf(body), { key: signer }) === undefined &&',
    replace: '',
    breaks: ['R1'],
    exposure: site([off(1), off(2), command(40_000, 0, 'forge')]),
    seedsMax: 3,
  },
  {
    name: 'arbiter-sends-before-it-writes',
    bug: 'a plan that begins an epoch reaches the disk only with the next plan',
    file: 'src/core/node/history.ts',
    find: "outbox.persist({ op: 'append', log: 'chain', value: link })",
    replace:
      "if (plan.header.request === undefined) outbox.persist({ op: 'append', log: 'chain', value: link })",
    also: [
      {
        file: 'src/core/node/history.ts',
        find: "outbox.persist({ op: 'put', key: 'plan', value: { plan, certificate } })",
        replace:
          "if (plan.header.request === undefined) outbox.persist({ op: 'put', key: 'plan', value: { plan, certificate } })",
      },
    ],
    breaks: ['R2'],
    exposure: threeOfFiveDie,
    seedsMax: 3,
  },
  {
    name: 'first-server-is-the-arbiter',
    bug: 'each request chooses its own arbiter',
    file: 'src/core/node/epochs.ts',
    find: 'arbiterOf(plan, statement)',
    replace: 'arbiterOf(plan, statement) && statement.first',
    also: [
      {
        file: 'src/core/consensus/certificate.ts',
        find: 'left.length > 0 ? left[0] === node : !request.lost.includes(node)',
        replace: 'node === request.first',
      },
    ],
    breaks: ['R3'],
    exposure: threeOfFiveDie,
    seedsMax: 10,
  },
  {
    name: 'overlay-joins-histories',
    bug: 'a node keeps its routes to the nodes of another epoch',
    file: 'src/core/node/connectivity.ts',
    find: '!this.#isFenced && !isOnOtherHistory(members.get(id)?.record, header)',
    replace: '!this.#isFenced',
    breaks: ['R4'],
    exposure: servedApart,
    seedsMax: 3,
  },
  {
    name: 'old-server-is-not-fenced',
    bug: 'a server that still runs on the old data gets routes to the new cluster',
    file: 'src/core/node.ts',
    find: 'plan !== undefined && this.#execution.mayRunOldServer(plan)',
    replace: 'false',
    breaks: ['R4'],
    exposure: site([
      { kind: 'k3s-failure', at: 29_000, forMs: 20_000, node: 1 },
      command(30_000, 0, 'restore'),
    ]),
    seedsMax: 3,
  },
  {
    name: 'restore-ignores-the-backup',
    bug: 'the first server restores its own database, whatever the request names',
    file: 'src/core/k3s/restore.ts',
    find: 'const step = { grant, source,',
    replace: "const step = { grant, source: { kind: 'database' },",
    breaks: ['R5'],
    exposure: site([command(35_000, 0, 'restore', { age: 1 })]),
    seedsMax: 3,
  },
  {
    name: 'served-apart-is-forgotten',
    bug: 'a server follows a recovery although its side has kept serving',
    file: 'src/core/node/epochs.ts',
    find: 'if (this.#hasServedWithout(request, plan)) return true',
    replace: '',
    breaks: ['R6'],
    exposure: servedApart,
    seedsMax: 3,
  },
  {
    name: 'worker-believes-the-other-side',
    bug: 'a worker leaves its server as soon as the recovered side calls that dead',
    file: 'src/core/node/epochs.ts',
    find: "member.liveness !== 'alive' && member.liveness !== 'suspect'",
    replace: "member.liveness !== 'alive'",
    breaks: ['R6'],
    exposure: site([cut(45_000, 55_000), command(55_000, 0, 'recover')], {
      horizonMs: 110_000,
      controlPlane: 1,
    }),
    seedsMax: 20,
  },
  {
    name: 'database-is-not-sealed',
    bug: 'a returning server puts its database aside without making a backup of it',
    file: 'src/core/k3s/restore.ts',
    find: 'const sealAs = originOf(record)',
    replace: 'const sealAs = null',
    breaks: ['R6'],
    exposure: site(recovered),
    seedsMax: 3,
  },
  {
    name: 'pending-ban-ends-with-its-epoch',
    bug: 'a ban that no plan has applied is dropped with the other requests',
    file: 'src/core/node/statements.ts',
    find: "one.kind === 'ban' && one.clusterId === header.clusterId",
    replace: 'false',
    breaks: ['R7'],
    exposure: site([...recovered, command(30_000, 0, 'ban', { stolen: 1 })], {
      core: [0],
      patienceMs: 30_000,
    }),
    seedsMax: 3,
  },
  {
    name: 'old-request-takes-effect',
    bug: 'a request for another spec outlives its epoch',
    file: 'src/core/model/statement.ts',
    find: "|| statement.kind === 'ban'",
    replace: "|| statement.kind === 'ban' || statement.kind === 'spec'",
    also: [
      {
        file: 'src/core/node/statements.ts',
        find: "(one) => one.kind === 'admit' ||",
        replace: "(one) => one.kind === 'admit' || one.kind === 'spec' ||",
      },
    ],
    breaks: ['R7'],
    exposure: site([...recovered, { kind: 'order', at: 30_000, node: 0, controlPlane: 1, serial: 1 }]),
    seedsMax: 3,
  },
  {
    name: 'recovery-prunes-its-source',
    bug: 'a full disk prunes the last backup of the previous epoch, before the new one has any',
    file: 'src/core/backups/retention.ts',
    find: '[...bySigner(current, context), previous]',
    replace: 'bySigner(current, context)',
    breaks: ['R8'],
    exposure: site(recovered),
    seedsMax: 3,
  },
  {
    name: 'damaged-backup-displaces-a-good-one',
    bug: 'older backups are pruned without a check of the one that stays',
    file: 'src/core/backups/retention.ts',
    find: 'held.filter((backup) => staying.has(backup))',
    replace: 'held.slice(0, 0)',
    breaks: ['R8'],
    exposure: site(recovered),
    seedsMax: 10,
  },
  {
    name: 'crossing-heals-block-each-other',
    bug: 'a side that has dropped the other never yields to it',
    file: 'src/core/node/epochs.ts',
    find: 'if (theirs !== ours) return theirs > ours',
    replace: 'if (theirs !== ours) return ours < 0',
    breaks: ['R9'],
    exposure: site([cut(0, 25_000), command(35_000, 0, 'heal'), command(35_001, 1, 'heal')], {
      bootstrap: { mode: 'expect', expect: 1 },
      boots: [0, 0, 13_000],
    }),
    seedsMax: 10,
  },
  {
    name: 'rekey-keeps-the-keys',
    bug: 'the first server restores etcd with the keys that were stolen',
    file: 'src/core/k3s/restore.ts',
    find: 'newKeys, address, config:',
    replace: 'newKeys: false, address, config:',
    breaks: ['R10'],
    exposure: site([command(30_000, 0, 'rekey', { stolen: 2 })]),
    seedsMax: 3,
  },
]
