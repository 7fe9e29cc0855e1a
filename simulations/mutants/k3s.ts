import { thenBears } from './afterwards.ts'
import { foundOn, like } from './found-sites.ts'
import type { Exposure, Mutant } from './mutant.ts'
import { nobodyAsks } from './removals.ts'

/** Every machine loses its power once while the first servers make the cluster. */
const cutWhileMaking: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    boots: [0, 0, 0, 0, 0],
    k3s: { startMs: [2_000, 6_000], failure: 0, lostReply: 0 },
    faults: [0, 1, 2, 3, 4].map((node) => ({
      kind: 'power-cut',
      at: 6_500 + 900 * node,
      forMs: 1_000,
      node,
      keeps: true,
    })),
    horizonMs: 30_000,
  },
}

/** Disks go back to the moment at which one of them was about to make the cluster. */
const putBackToTheMaking: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    boots: [0, 0, 0, 0, 0],
    faults: [0, 1, 2, 3].map((node) => ({
      kind: 'rollback',
      at: 60_000 + 5_000 * node,
      forMs: 500,
      node,
      backMs: 58_000 + 5_000 * node,
    })),
    horizonMs: 110_000,
  },
}

/** Four of five hand out the secrets of a CA that nobody made. */
const forgedSecrets: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    faults: [0, 1, 2, 3].map((node) => ({ kind: 'lie', at: 2_500, forMs: 60_000, node, how: 'forge' })),
    boots: [0, 0, 0, 0, 0],
    horizonMs: 60_000,
  },
}

/** Bugs in how a machine carries out its assignment. */
export const k3sMutants: readonly Mutant[] = [
  {
    name: 'init-again-after-the-statement',
    bug: 'the initialiser starts k3s with cluster-init again after others may have joined',
    file: 'src/core/k3s/team.ts',
    find: "const role = observation.hasEtcdData ? 'server' : 'server-init'",
    replace: "const role = observation.tombstone ? 'server' : 'server-init'",
    breaks: ['S3'],
    exposure: cutWhileMaking,
    seedsMax: 200,
  },
  {
    name: 'makes-the-cluster-unasked',
    bug: 'an initialiser with an old disk makes the cluster again, although others have joined the first one',
    file: 'src/core/k3s/team.ts',
    find: 'if (have >= need) return undefined',
    replace: 'if (have >= 0) return undefined',
    breaks: ['S2', 'S3'],
    exposure: putBackToTheMaking,
    seedsMax: 30,
  },
  {
    name: 'acts-on-an-older-generation',
    bug: 'k3s is run as the plan before the newest one says, until the next one comes',
    file: 'src/core/node/execution.ts',
    find: 'const plan = around.chain.newest?.plan',
    replace: `const newest = around.chain.newest?.plan
    const held = this as unknown as { acted?: typeof newest; latest?: typeof newest }
    if (held.latest !== newest) [held.acted, held.latest] = [held.latest, newest]
    const plan = held.acted ?? newest`,
    also: [
      {
        file: 'src/core/node/execution.ts',
        find: 'const grant = chain.newest?.plan.header.grant\n',
        replace: `const { acted } = this as unknown as { acted?: { header: { grant: { number: number } | null } } }
    const grant = (acted ?? chain.newest?.plan)?.header.grant\n`,
      },
    ],
    breaks: ['S3', 'S5', 'S14'],
    exposure: { faults: 'clean', nodes: 5, fixed: { boots: [0, 0, 0, 0, 0], controlPlane: 3 } },
    seedsMax: 20,
  },
  {
    name: 'k3s-record-not-persisted',
    bug: 'k3s is started before the record that announces it is on disk',
    file: 'src/core/node/execution.ts',
    find: '      if (decision.record !== undefined)\n',
    replace: '      if (decision.record === undefined)\n',
    breaks: ['S3', 'S12'],
    exposure: { faults: 'clean', nodes: 5 },
    seedsMax: 5,
  },
  {
    name: 'ca-not-checked',
    bug: 'a server joins with secrets whose CA nobody certified',
    file: 'src/core/k3s/decide.ts',
    find: 'if (expectedCa(input) !== offered.caHash) return input',
    replace: "if (expectedCa(input) === '') return input",
    also: [
      {
        file: 'src/core/k3s/team.ts',
        find: 'record.secrets.caHash !== initialised.caHash ||',
        replace: "record.secrets.caHash === '' ||",
      },
      {
        file: 'src/core/k3s/run.ts',
        find: "(hash) => hash !== '' && hash !== caHash,",
        replace: "(hash) => hash !== '' && caHash === '',",
      },
    ],
    breaks: ['S5'],
    exposure: forgedSecrets,
    firstSeed: 24,
    seedsMax: 500,
  },
  {
    name: 'keeps-the-data-of-a-revoked-grant',
    bug: 'k3s data of a grant that was revoked stay on the disk, and a server runs on them under the next one',
    file: 'src/core/k3s/decide.ts',
    find: 'if (!isClean(input, observation)) {\n    const reason',
    replace: "if (observation.tombstone && observation.configured !== '') {\n    const reason",
    also: [
      {
        file: 'src/core/k3s/run.ts',
        find: "(hash) => hash !== '' && hash !== caHash,",
        replace: "(hash) => hash !== '' && caHash === '',",
      },
      {
        file: 'src/core/k3s/team.ts',
        find: 'if (observation.caHash !== record.secrets.caHash) {',
        replace: "if (observation.caHash === '') {",
      },
      {
        file: 'src/core/k3s/team.ts',
        find: "(observation.caHash !== '' && observation.caHash !== initialised.caHash)",
        replace: "initialised.caHash === ''",
      },
    ],
    breaks: ['S4'],
    exposure: { faults: 'crashes', nodes: 3 },
    firstSeed: 1_468,
    seedsMax: 2_000,
  },
  {
    name: 'dead-learner-is-promoted',
    bug: 'a server asks for its promotion whenever it has data and no member list, even if its etcd does not run',
    file: 'src/core/k3s/promotion.ts',
    find: 'observation.isLearner !== true',
    replace: '!observation.hasEtcdData || observation.members !== undefined',
    breaks: ['S6'],
    exposure: cutWhileMaking,
    seedsMax: 200,
  },
  {
    name: 'api-open-before-active',
    bug: 'the API is open to everybody as soon as it runs',
    file: 'src/core/k3s/unit.ts',
    find: "if (plan.header.phase === 'active') return 'all'",
    replace: "if (plan.header.phase !== 'chartered') return 'all'",
    breaks: ['S14'],
    exposure: { faults: 'clean', nodes: 5 },
    seedsMax: 5,
  },
  {
    name: 'wipes-because-the-plan-says-so',
    bug: 'a server that lost its role puts its data away although etcd still lists it',
    file: 'src/core/k3s/run.ts',
    find: 'if (observation.tombstone) return afterRemoval(input, record)\n  if (!observation.hasEtcdData) {',
    replace:
      "if (record.grant > 0) return putAway(input, record, 'the plan says so')\n  if (!observation.hasEtcdData) {",
    breaks: ['S13'],
    exposure: { faults: 'hostile', nodes: 5 },
    firstSeed: 6,
    seedsMax: 200,
  },
  {
    name: 'clears-on-an-old-list',
    bug: 'a list that is older than the plan proves that a member is gone, without a tombstone',
    file: 'src/core/k3s/run.ts',
    find: "if (!assigned && absence(input, record) === 'absent')",
    replace: "if (absence(input, record) === 'absent')",
    also: [
      {
        file: 'src/core/k3s/run.ts',
        find: 'list.generation >= input.plan.header.generation &&\n      list.members.some((member) => member.address === from.address4 && !member.learner)',
        replace: 'list.generation >= 0',
      },
      {
        file: 'src/core/k3s/run.ts',
        find: 'list.members.some((member) => member.id === record.memberId || (member.address === own && !isOver)),',
        replace: 'list.members.some((member) => member.id === record.memberId && member.learner),',
      },
    ],
    breaks: ['S13'],
    exposure: { faults: 'hostile', nodes: 5 },
    firstSeed: 9,
    seedsMax: 200,
  },
  {
    name: 'worker-halts-on-its-own-data',
    bug: 'a worker takes the CA of its own cluster for a foreign one, and waits for a person',
    file: 'src/core/k3s/run.ts',
    find: "if (foreign) return halt(record, 'CaMismatch',",
    replace: `const isWorker = assignmentOf(plan.body, input.self)?.role === 'worker'
  if (foreign || (isWorker && observation.caHash !== '')) return halt(record, 'CaMismatch',`,
    breaks: ['L2'],
    exposure: { faults: 'clean', nodes: 5 },
    seedsMax: 5,
  },
  {
    name: 'joins-a-server-out-of-reach',
    bug: 'a worker takes a server of which it only hears, and keeps to it',
    file: 'src/core/k3s/unit.ts',
    find: 'const serving = alive.filter((node) => input.serving.includes(node))',
    replace: 'const serving: readonly string[] = []',
    breaks: ['L2'],
    exposure: foundOn('no-way-to-a-server-5'),
    seedsMax: 1,
  },
  {
    name: 'flags-wait-for-a-server-that-joined',
    bug: 'new flags wait for an addition that etcd has made, and that stays open until there is one server more',
    file: 'src/core/k3s/restart.ts',
    find: 'return members.some((member) => member.address === address && !member.learner)',
    replace: "return address === ''",
    breaks: ['L2'],
    exposure: like('flags-wait-for-an-addition-2113625'),
    firstSeed: 11,
    seedsMax: 60,
  },
  {
    name: 'flags-wait-for-a-leaver',
    bug: 'a server that cannot leave yet counts as down, so no other one restarts',
    file: 'src/core/node/execution.ts',
    find: ' || aliveServers.includes(record.nodeId))',
    replace: ')',
    breaks: ['L2'],
    exposure: like('flags-wait-for-a-leaver-800623'),
    seedsMax: 60,
  },
  {
    name: 'joins-again-at-once',
    bug: 'a server whose Node was deleted starts anew while its k3s would still remove itself',
    file: 'src/core/node/execution.ts',
    find: 'const joinAgainMs = 60_000',
    replace: 'const joinAgainMs = 0',
    breaks: ['L3'],
    exposure: thenBears('node-deleted'),
    seedsMax: 10,
  },
  {
    name: 'waits-for-an-etcd-that-ended',
    bug: 'a server that was lost when the cluster was reset waits for its k3s, whose etcd has ended for good',
    ...nobodyAsks,
    breaks: ['L3'],
    exposure: thenBears('cluster-reset'),
    seedsMax: 10,
  },
  {
    name: 'believes-the-lost',
    bug: 'what a lost server said of etcd counts as much as what a living one says',
    file: 'src/core/k3s/run.ts',
    find: 'return heard.length > 0 ? heard : fresh',
    replace: 'return heard.length > fresh.length ? heard : fresh',
    breaks: ['L3'],
    exposure: {
      ...thenBears('cluster-reset', { controlPlane: 5, core: [0, 1, 2, 3, 4, 5] }),
      nodes: 6,
    },
    seedsMax: 10,
  },
]
