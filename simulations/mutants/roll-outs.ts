import type { Plan } from '../plan/plan.ts'
import type { Edit, Exposure, Mutant } from './mutant.ts'

type Fault = Plan['faults'][number]
type RollOut = Extract<Fault, { readonly kind: 'roll-out' }>

/** The operator rolls out an image on a site that is up for a while. */
function image(change: Partial<RollOut> = {}): RollOut {
  return { kind: 'roll-out', at: 60_000, node: 0, how: 'image', image: 1, ...change }
}

/** A calm site in which this happens. */
function site(faults: readonly Fault[], nodes = 5, horizonMs = 160_000): Exposure {
  const boots = Array.from({ length: nodes }, () => 0)
  return { faults: 'clean', nodes, fixed: { controlPlane: 3, boots, faults: [...faults], horizonMs } }
}

/** Most voters lie together. */
const conspired: Exposure = site(
  [0, 1, 2].map((node) => ({ kind: 'lie', at: 45_000, forMs: 60_000, node, how: 'conspire' }) as const),
)

const everywhere = [0, 1, 2, 3, 4].map((node) => ({ node, how: 'breaks k3s' }) as const)
const hanging = [0, 1, 2, 3, 4].map((node) => ({ node, how: 'hangs' }) as const)

/** The judge lets leases pass that the roll-out does not allow. */
const noHalt: Edit = {
  file: 'src/core/planner/judge-rollout.ts',
  find: 'if (isPaused || failures.length > 0 || !hasTarget({ ...settings, isPaused, without }))',
  replace: 'if (!hasTarget({ ...settings, isPaused, without }))',
}

/** As many voters may restart at once as there are. */
const allVoters: Edit = {
  file: 'src/core/planner/rollout.ts',
  find: 'Math.max(1, Math.floor((voters.length - 1) / 2))',
  replace: 'voters.length',
}

/** Bugs in how an image comes to all machines. */
export const rollOutMutants: readonly Mutant[] = [
  {
    name: 'restart-without-turn',
    bug: 'A machine restarts as soon as it has the image.',
    file: 'src/core/node/rollout-member.ts',
    find: 'turn: lease !== undefined && this.#mayUse(lease, plan, rollout, view) ? lease : null,',
    replace: "turn: this.#report?.state === 'ready' ? 1 : null,",
    breaks: ['S23'],
    exposure: site([image()]),
    seedsMax: 2,
  },
  {
    name: 'held-takes-leases',
    bug: 'A machine that Kubernetes holds is offered one lease after another.',
    file: 'src/core/node/rollout-member.ts',
    find: "isBackingOff || (report.state === 'ready' && isHeld(report))",
    replace: 'isBackingOff',
    breaks: ['L8'],
    exposure: site([image({ at: 50_000, how: 'hold' }), image()], 1),
    seedsMax: 2,
  },
  {
    name: 'restart-forgotten',
    bug: 'A machine says that it has restarted, and never did.',
    file: 'src/core/node/rollout-member.ts',
    find: '{ restart: restart.at }',
    replace: '{}',
    breaks: ['L8'],
    exposure: site([image({ how: 'restart' })]),
    seedsMax: 2,
  },
  {
    name: 'turn-over-too-early',
    bug: 'A machine gives its lease back while its system may still restart it.',
    file: 'src/core/node/reboot-step.ts',
    find: 'const isFree = report.turn === null && report.answers > allowedIn',
    replace: 'const isFree = report.answers > 0 || allowedIn < 0',
    breaks: ['S23'],
    exposure: site([image(), { kind: 'roll-out', at: 66_000, node: 1, how: 'pause' }]),
    seedsMax: 20,
  },
  {
    name: 'turn-over-on-trial',
    bug: 'A machine gives its lease back when it starts with the image, not when that has proved itself.',
    file: 'src/core/node/reboot-step.ts',
    find: "case 'trial':\n      return undefined",
    replace: "case 'trial':\n      return ''",
    breaks: ['S24'],
    exposure: site([image()]),
    seedsMax: 4,
  },
  {
    name: 'two-servers-restart',
    bug: 'A server gets a lease while another one has its lease.',
    file: 'src/core/planner/schedule.ts',
    find: 'if (rollout.turns.length > 0) return',
    replace: 'if (rollout.turns.length > 1) return',
    also: [
      {
        file: 'src/core/planner/judge-rollout.ts',
        find: 'if (servers.length > 1 &&',
        replace: 'if (servers.length > 2 &&',
      },
      allVoters,
    ],
    breaks: ['S24'],
    exposure: site([image()]),
    seedsMax: 6,
  },
  {
    name: 'restart-beside-a-dead-server',
    bug: 'A server restarts although another one is down.',
    file: 'src/core/planner/schedule.ts',
    find: 'const unwell = servers.filter((other) => other !== id && !isWell(members.get(other)))',
    replace: 'const unwell = servers.filter((other) => other === id && !isWell(members.get(other)))',
    also: [allVoters],
    breaks: ['S24'],
    exposure: site([{ kind: 'power-cut', at: 50_000, forMs: 200_000, node: 2, keeps: true }, image()], 3),
    seedsMax: 4,
  },
  {
    name: 'turn-after-a-failure',
    bug: 'The roll-out goes on with the next machine when one went back.',
    file: 'src/core/planner/schedule.ts',
    find: 'if (rollout.failures.length > 0) return',
    replace: 'if (rollout.failures.length > 9) return',
    also: [noHalt],
    breaks: ['S25'],
    exposure: site([image({ flaws: everywhere })]),
    seedsMax: 2,
  },
  {
    name: 'turn-while-paused',
    bug: 'A pause does not keep others from their lease.',
    file: 'src/core/planner/schedule.ts',
    find: "if (rollout.isPaused) return waiting({ code: 'paused' })\n",
    replace: '',
    also: [noHalt],
    breaks: ['S25'],
    exposure: site([image(), { kind: 'roll-out', at: 70_000, node: 1, how: 'pause' }]),
    seedsMax: 4,
  },
  {
    name: 'failure-nobody-saw',
    bug: 'An order ends failures that its operator could not know.',
    file: 'src/core/planner/rollout.ts',
    find: 'one.since > seen && counts(one)',
    replace: 'seen < 0 && counts(one)',
    breaks: ['S25'],
    exposure: site(
      [
        image({ flaws: everywhere }),
        // The order is given on a machine that has not heard of the failure, and hears of nothing until later.
        { kind: 'cut', at: 70_000, forMs: 100_000, from: [4], to: [0, 1, 2, 3], oneWay: false },
        { kind: 'roll-out', at: 100_000, node: 4, how: 'resume' },
      ],
      5,
      220_000,
    ),
    seedsMax: 20,
  },
  {
    name: 'hanging-machine-passed',
    bug: 'A server that hangs in the image loses its role, and the next server tries the same image.',
    file: 'src/core/planner/schedule.ts',
    find: 'if (rollout.turns.length > 0) return',
    replace: 'if (rollout.turns.some(({ nodeId }) => servers.includes(nodeId))) return',
    also: [
      {
        file: 'src/core/planner/schedule.ts',
        find: "if (lost.length > 0) return waiting({ code: 'lost', nodes: lost })\n",
        replace: '',
      },
      { file: 'src/core/planner/reboot-leases.ts', find: 'isInDoubt ? [] : ', replace: '' },
    ],
    breaks: ['S25'],
    exposure: site([image({ flaws: hanging })]),
    seedsMax: 20,
  },
  {
    name: 'turn-never-over',
    bug: 'A machine does not say that it has restarted.',
    file: 'src/core/node/rollout-member.ts',
    find: "if (!isPublished) statements.publish({ kind: 'turn-over', turn: lease, fault })",
    replace: "if (isPublished) statements.publish({ kind: 'turn-over', turn: lease, fault })",
    breaks: ['L8'],
    exposure: site([image()]),
    seedsMax: 1,
  },
  {
    name: 'turn-over-not-written',
    bug: 'A machine gives its lease back, and forgets that when it restarts.',
    file: 'src/core/node/rollout-member.ts',
    find: "      this.#context.outbox.persist({ op: 'put', key: 'turn', value: this.#ended })\n",
    replace: '',
    breaks: ['S12'],
    exposure: site([image()]),
    seedsMax: 1,
  },
  {
    name: 'roll-out-nobody-ordered',
    bug: 'The judge does not ask for the order behind a roll-out.',
    file: 'src/core/planner/judge-rollout.ts',
    find: 'if (!sameData(after, wanted))',
    replace: 'if (after.serial < wanted.serial)',
    breaks: ['S21'],
    exposure: conspired,
    seedsMax: 20,
  },
  {
    name: 'channel-of-any-signer',
    bug: 'An image from a channel counts whoever has signed it.',
    file: 'src/core/model/channel.ts',
    find: "return verifyOperator(channel.key, 'muster/release/1', image, signature)",
    replace: "return verifyOperator(channel.key, 'muster/release/1', image, signature) || !isPaused",
    breaks: ['S22'],
    exposure: site(
      [image({ follows: true }), image({ at: 130_000, how: 'push', image: 2, isForeign: true })],
      3,
      200_000,
    ),
    seedsMax: 3,
  },
  {
    name: 'channel-goes-back',
    bug: 'A channel brings an older image again.',
    file: 'src/core/model/channel.ts',
    find: 'compareVersions(version, one) > 0',
    replace: 'compareVersions(version, one) !== 0',
    breaks: ['S21', 'S22'],
    exposure: site([image({ follows: true, image: 2 }), image({ at: 130_000, how: 'push' })], 3, 200_000),
    seedsMax: 3,
  },
  {
    name: 'turn-kept-in-a-pause',
    bug: 'A machine that may not restart any more keeps its lease.',
    file: 'src/core/node/reboot-step.ts',
    find: 'return isGoing(rollout) && !isLate ? undefined',
    replace: 'return !isLate ? undefined',
    breaks: ['L8'],
    exposure: site([image(), { kind: 'roll-out', at: 66_000, node: 1, how: 'pause' }]),
    seedsMax: 20,
  },
  {
    name: 'image-from-nobody',
    bug: 'A machine asks nobody for the image.',
    file: 'src/core/node/rollout-member.ts',
    find: 'if (hasAll) return []',
    replace: 'return []',
    breaks: ['L8'],
    exposure: site([image()]),
    seedsMax: 1,
  },
]
