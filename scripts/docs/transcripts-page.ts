import type { Plan } from '../../simulations/plan/plan.ts'
import { transcribe } from '../../simulations/run/transcript.ts'

const diesMs = 60_000
const endMs = 420_000

/** Four machines on a good network; one of the three servers dies. */
const site: Plan = {
  format: 'muster-plan/1',
  seed: 1,
  nodes: 4,
  bootstrap: { mode: 'expect', expect: 4 },
  controlPlane: 3,
  boots: [0, 100, 200, 300],
  segments: [0, 0, 0, 0],
  noPath: [],
  network: { delayMs: [1, 1], tail: 0, tailMs: [0, 0], loss: 0, duplicate: 0, stale: 0 },
  disk: { syncMs: [1, 1] },
  drift: 0,
  k3s: { startMs: [8_000, 8_000], failure: 0, lostReply: 0 },
  timers: {},
  faults: [{ kind: 'power-cut', at: diesMs, forMs: 2 * endMs, node: 3, keeps: true }],
  horizonMs: 2 * endMs,
  core: [0, 1, 2, 3],
  patienceMs: 0,
  crypto: 'tagged',
}

/** docs/internals/transcripts.md: the messages of the production core in a simulated cluster. */
export function transcriptsPage(): string {
  const part = transcribe(site, endMs)
  return `# Transcripts

<!-- Generated from the core by \`npm run docs\`. -->

Four nodes, \`a\` to \`d\`, run muster's core in the simulator. Each line is a message about plans or k3s, or a
k3s step. Discovery messages, failure detection and retransmissions are omitted.
[protocol.md](protocol.md) defines the terms.

## Bootstrapping a cluster

\`\`\`
${part(0, diesMs)}
\`\`\`

The charter (the initial plan) needs the votes of all four nodes (\`expect: 4\`); later plans need a majority of the voters.
A node writes its votes and signed statements to disk before it sends them.

## A dead server is replaced

Server \`d\` dies. After \`dead_after\` (5 minutes) without contact, the other nodes sign statements that it is dead.

\`\`\`
${part(diesMs, endMs)}
\`\`\`
`
}
