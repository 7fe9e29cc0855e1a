import type { Mutant } from './mutant.ts'

const oneIsSet = {
  machines: [0, 0, 0].map((errorSeconds) => ({ hasBattery: true, errorSeconds })),
  steps: [{ at: 50_000, node: 1, errorSeconds: 100_000_000, byNtp: false }],
}

/** Bugs in the agreed time, and in the restarts for it. */
export const clockMutants: readonly Mutant[] = [
  {
    name: 'clock-held-forever',
    bug: 'a clock that a person has set on one machine is never set back',
    file: 'src/agent/features/clock/agreement.ts',
    find: 'this.#init.now() + holdMs',
    replace: 'Number.POSITIVE_INFINITY',
    breaks: ['L11'],
    exposure: { faults: 'clean', nodes: 3, fixed: { clocks: oneIsSet, horizonMs: 60_000 } },
    seedsMax: 3,
  },
  {
    name: 'invalid-certificate-waits-its-turn',
    bug: 'a k3s that cannot start waits for the other servers to be ready before it restarts',
    file: 'src/agent/features/clock/date-restarts.ts',
    find: "needsRestart && !observation.ready ? 'now' : 'soon'",
    replace: "'soon'",
    breaks: ['L11'],
    exposure: { faults: 'clocks', nodes: 3 },
    seedsMax: 40,
  },
]
