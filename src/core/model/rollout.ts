import type { Hash, NodeId, Signature } from './ids.ts'
import type { MaintenanceWindow } from './window.ts'

// A rollout brings all nodes to an image, a configuration, or both, or only restarts them. From level 2 on, the plan names
// the target and the nodes that may reboot into it now.
// A node reboots for a rollout only while it holds a lease (`turns` on the wire).

/** An image or a configuration for all nodes. It travels from node to node in chunks. */
export interface Release {
  /** The id of an image; the digest of a configuration. */
  readonly id: Hash
  /** For people: the version of an image; when a configuration was made. */
  readonly version: string
  /** Digest of its chunk list, which lets a node verify each chunk separately. */
  readonly pieces: Hash
  readonly bytes: number
  /** Version of k3s in an image; empty: it has none, or this is a configuration. */
  readonly k3sVersion: string
}

/** How fast a rollout goes, and when. */
export interface RolloutStrategy {
  /** How many workers may restart at once: a number, or a share of them in percent (one at least). */
  readonly workers: number
  readonly isShare: boolean
  /** When machines may restart; null: always. */
  readonly window: MaintenanceWindow | null
  /** A command that must succeed on a server before the next machine restarts; empty: none. */
  readonly check: string
}

/** A tag in a registry whose images are rolled out without further requests. From level 3 on. */
export interface Channel {
  /** `oci:REGISTRY/REPOSITORY:TAG`; without the tag if it is delegated. */
  readonly reference: string
  /** The public image key that must have signed them, in hexadecimal. */
  readonly key: string
  readonly intervalSeconds: number
  /** Only newer versions count. It is that of an image that failed, or of the operator's own before a delegation; or empty. */
  readonly after: string
  /** The Rollout object in Kubernetes chooses among the repository's images. From level 5 on. */
  readonly isDelegated?: boolean
}

/** A rolling reboot. From level 5 on. */
export interface Restart {
  /** When it was requested. A node remembers this text, and so reboots only once for it. */
  readonly at: string
  /** Id of the rollout's image then; empty: none. Another image ends the restart, since nodes reboot for that. */
  readonly imageId: string
  /** A machine that joins later has just booted, so a restart names its nodes. */
  readonly nodes: readonly NodeId[]
}

/** What the operator decides about a rollout. */
export interface RolloutSettings {
  readonly image: Release | null
  readonly config: Release | null
  readonly pace: RolloutStrategy
  readonly isPaused: boolean
  /** Machines for which the others do not wait, sorted. */
  readonly without: readonly NodeId[]
  readonly channel?: Channel | undefined
  readonly restart?: Restart | undefined
  /** While the rollout has this serial, Kubernetes cannot hold a reboot. From level 5 on. */
  readonly ignoresHoldsIn?: number | undefined
}

/** Permission for one node to reboot. Its number is the generation of the plan that granted it. */
export interface RebootLease {
  readonly nodeId: NodeId
  readonly number: number
}

/** A machine that did not become healthy with a release, and why. */
export interface RolloutFailure {
  readonly nodeId: NodeId
  readonly fault: string
  /** Generation of the plan that first recorded it. Only a request signed later clears it. */
  readonly since: number
}

/** A rollout as a plan says it. */
export interface Rollout extends RolloutSettings {
  /** Serial of the request. Each image from a channel raises it too. */
  readonly serial: number
  /** Generation of the plan that last changed the rollout: a check must have succeeded since. */
  readonly since: number
  /** Sorted by node. */
  readonly turns: readonly RebootLease[]
  /** While there is one, no lease is granted. A new rollout request clears them. Sorted by node. */
  readonly failures: readonly RolloutFailure[]
  /** Present if the image came from the channel: the image key's signature, and what the operator's request had instead. */
  readonly followed?: {
    readonly signature: Signature
    readonly request: { readonly serial: number; readonly image: Release | null }
  }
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

/** The rollout of a plan; one without a target if none was ever requested. */
export function rolloutOf(body: { readonly rollout?: Rollout | null }): Rollout {
  return body.rollout ?? idle
}

/** The operator's settings, without anything else that the object has. */
export function rolloutSettingsOf(settings: RolloutSettings): RolloutSettings {
  const { image, config, pace, isPaused, without, channel, restart, ignoresHoldsIn } = settings
  return {
    image,
    config,
    pace,
    isPaused,
    without,
    ...(channel && { channel }),
    ...(restart && { restart }),
    ...(ignoresHoldsIn !== undefined && { ignoresHoldsIn }),
  }
}

/** The settings of a stick's request. Its image replaces a restart and a delegation, which would hold that image. */
export function withStickImage(settings: RolloutSettings, image: Release): RolloutSettings {
  const channel = settings.channel?.isDelegated === true ? undefined : settings.channel
  return rolloutSettingsOf({ ...settings, image, channel, restart: undefined, ignoresHoldsIn: undefined })
}

/** The lowest level at which nodes can read these settings. */
export function levelOfRollout({ pace, channel, restart, ignoresHoldsIn }: RolloutSettings): number {
  if ((channel?.isDelegated ?? restart ?? ignoresHoldsIn) !== undefined) return 5
  if (pace.window?.weekly !== undefined) return 4
  return channel === undefined ? 2 : 3
}

/** The restart that is in force. */
export function restartOf({
  restart,
  image,
}: Pick<RolloutSettings, 'image' | 'restart'>): Restart | undefined {
  return restart?.imageId === (image?.id ?? '') ? restart : undefined
}

/** Whether the rollout has a target. A request without releases ends the previous rollout. */
export function hasTarget(settings: RolloutSettings): boolean {
  return settings.image !== null || settings.config !== null || restartOf(settings) !== undefined
}

/**
 * How far a machine is with what the plan brings.
 *
 * ```
 *   getting ──▶ ready ── lease ─▶ trial ──▶ done
 *      └──▶ unable                  └──▶ refused: it rolled back
 * ```
 */
export type ReleaseState =
  | 'getting'
  /** Downloaded and verified: it waits for a lease. */
  | 'ready'
  /** It runs the release, which has not passed its health check yet. */
  | 'trial'
  | 'done'
  /** It booted the release and rolled back. */
  | 'refused'
  /** It cannot install the release: disk full, untrusted signature. */
  | 'unable'
  /** It was not installed from a muster image, and is upgraded by other means. */
  | 'foreign'

/** What a machine's record shows of a rollout. */
export interface ShownRelease {
  /** Serial of the rollout request that this refers to. */
  readonly serial: number
  /** `resting`: it is ready, and takes no lease, because it is held or could not use its last one. */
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

/** How a node takes a release: in the running system, with a restart of its agent, also of k3s, or by a reboot. */
export type RolloutAction = 'live' | 'agent' | 'k3s' | 'reboot'

/** The `detail` of a node that takes the release without a reboot. */
export const withoutReboot = 'without a reboot'

/** How the `detail` of a node begins while Kubernetes holds its reboot. */
export const heldBy = 'held by '

export function isHeld({ detail }: Pick<ShownRelease, 'detail'>): boolean {
  return detail.startsWith(heldBy)
}

// Records show it under two keys of `specKeys`: every release reads these and passes them on.

/** The text for the key `rollout`. */
export function writeShown({ serial, state, detail }: ShownRelease): string {
  return `${serial} ${state} ${oneLine(detail)}`.trimEnd()
}

/** What a record shows of the rollout with this serial; undefined: nothing yet. */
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

/** The check that a record shows for this state of the rollout; undefined: none ran there. */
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
  /** `Restart.at`, if this machine is to reboot even without a new release. */
  readonly restart?: string
  /** Number of the lease under which it may reboot; null: it only prepares the releases. */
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
   * The lease that it acts on: it may reboot at any moment. Null: it will not reboot before another intent with a
   * lease, so another node may.
   */
  readonly turn: number | null
  readonly check: ShownCheck | null
}

/** What a machine's record shows of its own system, with or without a rollout, under the key `image`. */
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
