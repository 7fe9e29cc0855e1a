import type { Exposure, Mutant } from './mutant.ts'

/** Two machines are not heard for ten seconds, on a network that loses much: they seem dead for a moment after that. */
const heardAgain: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    network: { delayMs: [0.2, 3], tail: 0, tailMs: [0, 0], loss: 0.3, duplicate: 0, stale: 0 },
    faults: [
      { kind: 'power-cut', at: 34_000, forMs: 3_600_000, node: 0, keeps: true },
      { kind: 'cut', at: 45_000, forMs: 10_000, from: [1, 2], to: [0, 3, 4], oneWay: true },
    ],
    horizonMs: 70_000,
    core: [1, 2, 3, 4],
  },
}

/** Bugs in what is believed of others. */
export const membershipMutants: readonly Mutant[] = [
  {
    name: 'moved-disk-votes',
    bug: 'a node whose disk is in another machine takes part in decisions',
    file: 'src/core/node/decisions.ts',
    find: '    if (this.#context.quarantine.isActive) return false\n',
    replace: '',
    breaks: ['S12'],
    exposure: { faults: 'hostile', nodes: 5 },
    firstSeed: 6,
    seedsMax: 300,
  },
  {
    name: 'speaks-before-it-has-begun',
    bug: 'a start counts although it could not be written',
    file: 'src/core/node.ts',
    find: "this.#outbox.persist({ op: 'put', key: 'boot', value: init.boot })",
    replace: "this.#outbox.remember({ op: 'put', key: 'boot', value: init.boot })",
    breaks: ['S12'],
    exposure: { faults: 'hostile', nodes: 5 },
    firstSeed: 12,
    seedsMax: 300,
  },
  {
    name: 'old-list-under-a-new-plan',
    bug: "a server's record keeps the list of etcd's members that it read under the plan before",
    file: 'src/core/node.ts',
    find: 'this.#membership.update({ plan, etcd: [] }, this.#moment.now)',
    replace: 'this.#membership.update({ plan }, this.#moment.now)',
    breaks: ['S6'],
    exposure: { faults: 'hostile', nodes: 5 },
    seedsMax: 50,
  },
  {
    name: 'record-without-signature',
    bug: "a member's record is believed whoever signed it",
    file: 'src/core/membership/record-table.ts',
    find: "return this.#crypto.verify(signed.record.nodeId, 'muster/record/1', signed.record, signed.signature)",
    replace: 'return signed.record.nodeId !== ""',
    breaks: ['S9'],
    exposure: { faults: 'liars', nodes: 5 },
    firstSeed: 11,
    seedsMax: 200,
  },
  {
    name: 'older-record-wins',
    bug: 'the record that comes last is taken for the newest',
    file: 'src/core/membership/record-merge.ts',
    find: "return order > 0 ? 'newer' : 'older'",
    replace: "return order !== 0 ? 'newer' : 'older'",
    also: [
      {
        file: 'src/core/membership/record-merge.ts',
        find: 'if (order !== 0) return order > 0 ? a : b',
        replace: 'if (order !== 0) return a',
      },
    ],
    breaks: ['S11'],
    exposure: { faults: 'lossy', nodes: 5 },
    seedsMax: 50,
  },
  {
    name: 'overlay-without-peers',
    bug: 'the overlay has its address, and no way to any other machine',
    file: 'src/core/overlay/build-intent.ts',
    find: 'if (peer !== undefined) peers.push(peer)',
    replace: 'if (peer !== undefined && peer.id === self) peers.push(peer)',
    breaks: ['L2'],
    exposure: { faults: 'clean', nodes: 3 },
    seedsMax: 5,
  },
  {
    name: 'one-voucher-is-enough',
    bug: 'a disk in another machine keeps its key as soon as one voter hears no other start of it',
    file: 'src/core/identity/clone.ts',
    find: 'const needed = majorityOf(evidence.voters)',
    replace: 'const needed = 1',
    breaks: ['S12'],
    exposure: {
      faults: 'clean',
      nodes: 5,
      fixed: { horizonMs: 120_000, faults: [{ kind: 'move', at: 60_000, forMs: 1_000, node: 1 }] },
    },
    seedsMax: 10,
  },
  {
    name: 'attests-before-its-time',
    bug: 'a voter attests a death as soon as it takes a machine for dead, and not after T_dead',
    file: 'src/core/planner/deaths.ts',
    find: 'Math.max(graceUntil, member.since + deadAfterMs)',
    replace: 'member.since',
    breaks: ['S6'],
    exposure: heardAgain,
    seedsMax: 100,
  },
]
