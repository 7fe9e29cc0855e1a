import { stream } from '../../kernel/streams.ts'
import { commandOperations, shopOperations } from '../operations/names.ts'
import type { Overlap, Sequence } from '../sequence.ts'

const ofMove = ['copy', 'stop', 'commit'] as const

/** The long commands, and their phases. */
export const phases = {
  'volume backup': ['reading', 'frozen', 'copying'],
  'volume move': [...ofMove, 'undo'],
  'volume restore': ofMove,
  leave: ofMove,
  reset: [...ofMove, 'ordered'],
  upgrade: ['rebooting', 'on trial'],
  'app apply': ['spreading', 'backing-up', 'upgrading', 'verifying', 'rolling-back'],
  restore: ['restoring'],
  recover: ['restoring', ...ofMove],
} as const

export type LongCommand = keyof typeof phases

/** Every command of the other sequences, and the cancellation of a move. `stick` only writes files. */
export const secondCommands: readonly string[] = [
  ...new Set([...commandOperations, ...shopOperations].map((name) => name.split(',')[0]!)),
  'volume move --cancel',
].filter((name) => name !== 'stick')

/** Shuffled, so that a few seeds are a fair sample. */
export const pairs: readonly Overlap[] = stream(0, 'overlaps').sample(
  (Object.keys(phases) as LongCommand[]).flatMap((first) =>
    phases[first].flatMap((phase) => secondCommands.map((second) => ({ first, phase, second }))),
  ),
  Infinity,
)

export function pairText({ first, phase, second }: Overlap): string {
  return `${second} during ${first} (${phase})`
}

/** Consecutive seeds go through all pairs. The seed also decides the nodes, the clocks and the disks. */
export function seededOverlap(seed: number): Sequence {
  const overlap = pairs[seed % pairs.length]!
  // None of three servers may leave.
  const hasWorker = [overlap.first, overlap.second].some((name) => name === 'leave' || name === 'reset')
  const nodes = !hasWorker && stream(seed, 'nodes').below(5) === 0 ? 3 : 2
  return { name: `--overlaps --seed ${seed}`, seed, nodes, hasShop: true, steps: [], overlap }
}
