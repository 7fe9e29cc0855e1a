import { foundOn } from './found-sites.ts'
import type { Plan } from '../plan/plan.ts'
import type { Exposure, Mutant } from './mutant.ts'

type Lie = Extract<Plan['faults'][number], { kind: 'lie' }>['how']

/** Some of five members lie in this way from the beginning. */
function liars(how: Lie, nodes: readonly number[]): Exposure {
  return {
    faults: 'clean',
    nodes: 5,
    fixed: {
      faults: nodes.map((node) => ({ kind: 'lie', at: 600, forMs: 60_000, node, how })),
      boots: [0, 0, 0, 0, 0],
      horizonMs: 45_000,
    },
  }
}

/** A machine that has lost its disk hears of plans from one that lies, and two of three voters do not reach it. */
const stranger: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    bootstrap: { mode: 'expect', expect: 3 },
    controlPlane: 3,
    boots: [0, 0, 0, 0, 0],
    faults: [
      { kind: 'lie', at: 400, forMs: 100_000, node: 0, how: 'smother' },
      { kind: 'cut', at: 60_000, forMs: 40_000, from: [1, 2], to: [0, 3, 4], oneWay: true },
      { kind: 'bit-rot', at: 65_000, forMs: 500, node: 4, copies: 2 },
    ],
    horizonMs: 100_000,
  },
}

/** A machine dies, and two of those that attest it forge an order of the operator to remove it. */
const forgedOrders: Exposure = {
  faults: 'clean',
  nodes: 5,
  fixed: {
    controlPlane: 3,
    boots: [0, 0, 0, 0, 0],
    faults: [
      { kind: 'power-cut', at: 45_000, forMs: 3_600_000, node: 4, keeps: true },
      ...[0, 1].map((node) => ({ kind: 'lie', at: 60_000, forMs: 60_000, node, how: 'forge' }) as const),
    ],
    horizonMs: 100_000,
  },
}

/** Bugs in what is made of lies and of strangers. */
export const liarMutants: readonly Mutant[] = [
  {
    name: 'judge-says-yes',
    bug: 'a voter accepts every plan that is proposed',
    file: 'src/core/planner/judge.ts',
    find: 'return found === undefined ? { ok: true } : { ok: false, ...found }',
    replace: "return found === undefined || found.reason !== '' ? { ok: true } : { ok: false, ...found }",
    breaks: ['S6', 'S7', 'S8'],
    exposure: liars('bad-plan', [0, 1]),
    seedsMax: 50,
  },
  {
    name: 'hears-names-it-did-not-ask-for',
    bug: 'machines that a refusal names count although the setting asks nobody by name',
    file: 'src/core/node/decisions.ts',
    find: "void (context.init.bootstrap.mode === 'auto' && this.hear(ids))",
    replace: 'void this.hear(ids)',
    breaks: ['L1'],
    exposure: liars('smother', [0]),
    seedsMax: 50,
  },
  {
    name: 'asks-at-every-ballot',
    bug: 'a machine asks for the chain of plans each time that it hears of a ballot beyond it, however often that is',
    file: 'src/core/node/history.ts',
    find: "this.#ask(from, this.plan?.header.clusterId ?? '', this.#chain.headers.length)",
    replace: 'this.#request(from, this.#chain.headers.length)',
    also: [
      {
        file: 'src/core/node/history.ts',
        find: 'if (asked.from.has(fromGeneration)) return false',
        replace: '',
      },
      {
        file: 'src/core/node/decisions.ts',
        find: 'return this.#ballots.take(peer, 1, this.#context.moment.now)',
        replace: 'return true',
      },
    ],
    breaks: ['S16'],
    exposure: stranger,
    seedsMax: 50,
  },
  {
    name: 'answers-every-question',
    bug: 'a machine answers a liar about as many ballots as it asks about',
    file: 'src/core/node/decisions.ts',
    find: 'return this.#ballots.take(peer, 1, this.#context.moment.now)',
    replace: 'return true',
    breaks: ['S16'],
    exposure: foundOn('ballots-without-end-1832123'),
    seedsMax: 1,
  },
  {
    name: 'one-vote-convicts-the-proposer',
    bug: 'the vote of one member for another plan is a proof against the proposer',
    file: 'src/core/consensus/tally.ts',
    find: 'const accusersMin = 2',
    replace: 'const accusersMin = 1',
    breaks: ['S12'],
    exposure: liars('equivocate', [0]),
    seedsMax: 50,
  },
  {
    name: 'statement-without-signature',
    bug: 'a statement is believed whoever signed it, and so is the evidence of a plan',
    file: 'src/core/node/statement-book.ts',
    find: 'if (!this.#genuine(signed, scope)) return',
    replace: 'if (scope.epoch < 0 && !this.#genuine(signed, scope)) return',
    also: [
      {
        file: 'src/core/planner/judge.ts',
        find: 'if (!genuine)',
        replace: "if (!genuine && signer === '')",
      },
    ],
    breaks: ['S9', 'S12'],
    exposure: liars('forge', [0, 1]),
    firstSeed: 8,
    seedsMax: 300,
  },
  {
    name: 'order-without-signature',
    bug: 'whoever names the public key of the operator gives orders in its name',
    file: 'src/core/node/statement-book.ts',
    find: "this.#crypto.verifyOperator(signer, 'muster/order/1', statement, signature)",
    replace: 'signature.length > 0',
    also: [
      {
        file: 'src/core/planner/judge.ts',
        find: "crypto.verifyOperator(signer, 'muster/order/1', statement, signature)",
        replace: 'signature.length > 0',
      },
    ],
    breaks: ['S9'],
    exposure: forgedOrders,
    seedsMax: 50,
  },
  {
    name: 'refused-peer-not-named',
    bug: 'a peer of another version is turned away, and nobody is told',
    file: 'src/core/node.ts',
    find: 'return this.#refusals.note(event, now)',
    replace: 'return undefined',
    breaks: ['S9'],
    exposure: { faults: 'versions', nodes: 5 },
    seedsMax: 20,
  },
]
