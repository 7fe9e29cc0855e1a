import type { Hash, NodeId } from './ids.ts'

// One order brings all machines of a site to an image, a configuration, or both. From level 2 on, the plan says which,
// and which machines may restart into it now. A machine restarts for a roll-out only by its turn.

/** An image or a configuration that all machines are to have. Its bytes travel in pieces from machine to machine. */
export interface Release {
  /** The id of an image; the digest of a configuration. */
  readonly id: Hash
  /** For people: the version of an image; when a configuration was made. */
  readonly version: string
  /** Digest of the list of its pieces. Whoever has the list can check each piece by itself. */
  readonly pieces: Hash
  readonly bytes: number
  /** Version of k3s in an image; empty: it has none, or this is a configuration. */
  readonly k3sVersion: string
}

/** How fast a roll-out goes, and when. */
export interface RolloutStrategy {
  /** How many workers may restart at once: a number, or a share of them in percent (one at least). */
  readonly workers: number
  readonly isShare: boolean
  /** Minutes of the day, in UTC, between which machines may restart; null: always. It may pass midnight. */
  readonly window: { readonly from: number; readonly until: number } | null
  /** A command that must succeed on a server before the next machine restarts; empty: none. */
  readonly check: string
}

/** What the operator decides about a roll-out. */
export interface RolloutSettings {
  readonly image: Release | null
  readonly config: Release | null
  readonly pace: RolloutStrategy
  readonly isPaused: boolean
  /** Machines for which the others do not wait, sorted. */
  readonly without: readonly NodeId[]
}

/** Leave for one machine to restart. Its number is the generation of the plan that gave it. */
export interface RebootLease {
  readonly nodeId: NodeId
  readonly number: number
}

/** A machine that did not become healthy with a release, and why. */
export interface TurnFailure {
  readonly nodeId: NodeId
  readonly fault: string
  /** Generation of the plan that first says so: only an order that was given later ends it. */
  readonly since: number
}

/** A roll-out as a plan says it. */
export interface Rollout extends RolloutSettings {
  /** Serial of the order. */
  readonly serial: number
  /** Generation of the plan that last changed the roll-out: a check must have succeeded since. */
  readonly since: number
  /** Sorted by node. */
  readonly turns: readonly RebootLease[]
  /** While there is one, nobody gets a turn. Another order of the operator ends that. Sorted by node. */
  readonly failures: readonly TurnFailure[]
}

const idle: Rollout = {
  image: null,
  config: null,
  pace: { workers: 1, isShare: false, window: null, check: '' },
  isPaused: false,
  without: [],
  serial: 0,
  since: 0,
  turns: [],
  failures: [],
}

/** The roll-out under a plan. Without any order, it brings nothing to anybody. */
export function rolloutOf(body: { readonly rollout?: Rollout | null }): Rollout {
  return body.rollout ?? idle
}

/** Whether the roll-out brings anything. An order without releases ends the one before. */
export function hasTarget({ image, config }: RolloutSettings): boolean {
  return image !== null || config !== null
}

/**
 * How far a machine is with what the plan brings.
 *
 * ```
 *   getting ──▶ ready ── turn ──▶ trial ──▶ done
 *      └──▶ unable                  └──▶ refused: it went back to what it had
 * ```
 */
export type ReleaseState =
  | 'getting'
  /** Everything is on its disk and checked: it waits for its turn. */
  | 'ready'
  /** It runs the release, which has not proved itself yet. */
  | 'trial'
  | 'done'
  /** It tried the release and went back. */
  | 'refused'
  /** It cannot get the release: no room, a signature that it does not trust. */
  | 'unable'
  /** Its system did not come from an image of muster: somebody else upgrades it. */
  | 'foreign'

/** What a machine's record shows of a roll-out. */
export interface ShownRelease {
  /** Serial of the order that it speaks of. */
  readonly serial: number
  /** `resting`: it has everything, could not use its last turn, and asks for no other one for a while. */
  readonly state: ReleaseState | 'resting'
  /** For people. */
  readonly detail: string
}

const states: readonly string[] = [
  'getting',
  'ready',
  'resting',
  'trial',
  'done',
  'refused',
  'unable',
  'foreign',
]
const detailMax = 200

/** A reason or a detail as others read it: one short line. */
export function oneLine(text: string): string {
  return text.replaceAll(/\s+/g, ' ').trim().slice(0, detailMax)
}

// Records show it under two keys of `specKeys`: every release reads these and passes them on.

/** The text for the key `rollout`. */
export function writeShown({ serial, state, detail }: ShownRelease): string {
  return `${serial} ${state} ${oneLine(detail)}`.trimEnd()
}

/** What a record shows of the roll-out with this serial; undefined: nothing yet. */
export function shownRelease(
  { specKeys }: { readonly specKeys: Readonly<Record<string, string>> },
  serial: number,
): ShownRelease | undefined {
  const [, of, state, detail = ''] = /^(\d{1,16}) ([a-z]+)(?: (.*))?$/.exec(specKeys['rollout'] ?? '') ?? []
  if (Number(of) !== serial || state === undefined || !states.includes(state)) return undefined
  return { serial, state: state as ShownRelease['state'], detail }
}

/** The result of the operator's check, under the key `check`. */
export interface ShownCheck {
  /** `Rollout.since` when the check ran. */
  readonly since: number
  readonly passed: boolean
  readonly detail: string
}

export function writeCheck({ since, passed, detail }: ShownCheck): string {
  return `${since} ${passed ? 'passed' : 'failed'} ${oneLine(detail)}`.trimEnd()
}

/** The check that a record shows for this state of the roll-out; undefined: none ran there. */
export function shownCheck(
  { specKeys }: { readonly specKeys: Readonly<Record<string, string>> },
  since: number,
): ShownCheck | undefined {
  const [, of, result, detail = ''] =
    /^(\d{1,16}) (passed|failed)(?: (.*))?$/.exec(specKeys['check'] ?? '') ?? []
  return result === undefined || Number(of) !== since
    ? undefined
    : { since, passed: result === 'passed', detail }
}

/** What the plan asks of the system below muster on one machine. */
export interface SystemIntent {
  /** Counts the intents since the start of the agent. A report names the last one that it knows. */
  readonly number: number
  readonly serial: number
  readonly image: Release | null
  readonly config: Release | null
  /** Number of the turn by which it may restart; null: it only gets everything ready. */
  readonly turn: number | null
  /** What this server is to check now; null: nothing. */
  readonly check: { readonly since: number; readonly command: string } | null
  /** Connected machines that have the release or get it too, in the order in which they are to be asked. */
  readonly sources: readonly NodeId[]
}

/** How far the system is with the last intent that it took. A new one after each intent, and when something changes. */
export interface SystemReport extends ShownRelease {
  readonly state: ReleaseState
  /** `number` of that intent. */
  readonly answers: number
  /**
   * The turn that it acts on: it may restart at any moment. Null: it will not restart before it gets another intent with a
   * turn. Once it says so, another machine may restart.
   */
  readonly turn: number | null
  readonly check: ShownCheck | null
}

/** What a machine's record shows of its own system, with or without a roll-out, under the key `image`. */
export interface ShownSystem {
  /** Version of the running image. */
  readonly version: string
  /** The first digits of its id. */
  readonly imageId: string
  /** The same of the configuration that runs; empty: that of the machine's own files. */
  readonly configId: string
  /** Bytes that the largest file of an image may have there. */
  readonly roomBytes: number
}

const shownDigits = 16

export function writeSystem({ version, imageId, configId, roomBytes }: ShownSystem): string {
  const ids = [imageId, configId].map((id) => id.slice(0, shownDigits) || '-')
  return [version, ...ids, roomBytes].join(' ')
}

/** What a record shows of the machine's system; undefined: it did not come from an image, or muster there is older. */
export function shownSystem({
  specKeys,
}: {
  readonly specKeys: Readonly<Record<string, string>>
}): ShownSystem | undefined {
  const [, version, imageId, configId, room] =
    /^(\S{1,64}) ([0-9a-f]+) ([0-9a-f]+|-) (\d{1,15})$/.exec(specKeys['image'] ?? '') ?? []
  if (version === undefined || imageId === undefined || configId === undefined) return undefined
  return { version, imageId, configId: configId === '-' ? '' : configId, roomBytes: Number(room) }
}

/** Whether a machine runs a release, as far as its record shows. */
export function isRunning(
  system: ShownSystem | undefined,
  kind: 'image' | 'config',
  { id }: Release,
): boolean {
  const running = (kind === 'image' ? system?.imageId : system?.configId) ?? ''
  return running !== '' && id.startsWith(running)
}
