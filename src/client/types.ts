import type { Duplex } from 'node:stream'
import type { RolloutItem, RolloutResource, Resource, StatusResource } from '../api/resources.ts'
import type { SiteChange } from '../config/index.ts'
import type { Condition } from '../core/model/condition.ts'
import type { NodeId } from '../core/model/ids.ts'
import type { Release, RolloutStrategy } from '../core/model/rollout.ts'
import type { MusterError } from '../errors/index.ts'
import type { SpecChange } from './spec-changes.ts'

// What `MusterClient` takes, emits and returns. docs/reference/api.md is generated from these declarations.

/** Which agent a client talks to, and how it signs. */
export interface ClientOptions {
  /** Path of the agent's socket, on `host` if that is set. Default: /run/muster/agent.sock. */
  readonly socket?: string | undefined
  /** `[USER@]HOST[:PORT]` of a remote node. The client uses the system's `ssh`; keys and files stay on this computer. */
  readonly host?: string | undefined
  /** A transport of your own, instead of `socket` and `host`. `path` names it in errors. */
  readonly remote?: { readonly path: string; connect(signal?: AbortSignal): Promise<Duplex> } | undefined
  /** Path of the operator key, or a function that returns it when it is first needed. */
  readonly key?: string | (() => string) | undefined
  /** The key's passphrase, or a function that is called at most once, and only if the key has one. */
  readonly passphrase?: string | ((keyPath: string) => Promise<string>) | undefined
  /** Approves values that come from the node before they are signed. Without it, such requests fail with ERR_NOT_CONFIRMED. */
  readonly confirm?: ((review: SigningReview) => boolean | Promise<boolean>) | undefined
  /** Receives what `ssh` writes to stderr, such as banners. Failures are thrown either way. */
  readonly onSshOutput?: ((text: string) => void) | undefined
}

/** The last argument of every method. */
export interface RequestOptions {
  /** Makes the call reject with the signal's reason. It does not undo a request that was already submitted. */
  readonly signal?: AbortSignal | undefined
  readonly onEvent?: ((event: ClientEvent) => void) | undefined
  /** Gets a new network token before it is sent to the site. Save it: after an interruption, it may be the only way in. */
  readonly onToken?: ((token: string) => void | Promise<void>) | undefined
}

/** What a request would sign on the node's word alone. */
export interface SigningReview {
  readonly action:
    | 'admit'
    | 'ban'
    | 'unblock'
    | 'remove'
    | 'keep-identity'
    | 'bootstrap'
    | 'settings'
    | 'volume'
    | RecoveryAction
  /** The nodes that the caller did not name by id or fingerprint. */
  readonly nodes: readonly NamedNode[]
  /** The addresses that a ban blocks. */
  readonly addresses: readonly string[]
  /** The settings that the request repeats, where they differ from those of a new cluster. */
  readonly settings: Readonly<Record<string, unknown>>
  /** All of it as lines for a person, with control characters escaped. */
  readonly text: string
}

/** Requests that discard data. They always need `confirm`. */
export type RecoveryAction = 'restore' | 'recover' | 'rekey' | 'heal'

/** A node as the caller named it, and the id that the name resolved to. */
export interface NamedNode {
  readonly name: string
  readonly nodeId: NodeId
  /** Computed by the client from the id. */
  readonly fingerprint: string
}

/** Progress of a call. Compare `type` and `code`; a `message` is for people, and may change. */
export type ClientEvent =
  /** Something that the operator should know. The call continues. */
  | { readonly type: 'warning'; readonly code: WarningCode; readonly message: string }
  /** The goal is not reached yet, or the agent is slow. `status` is undefined while the agent does not respond. */
  | { readonly type: 'waiting'; readonly message: string; readonly status: StatusResource | undefined }
  /** A request is being sent. From here on, it may take effect even if the call fails or is aborted. */
  | { readonly type: 'submitting' }
  /** The agent is unreachable, and the call retries. */
  | { readonly type: 'unreachable'; readonly error: MusterError }
  /** What a drain is waiting for, or how it ended. */
  | { readonly type: 'draining'; readonly message: string }
  /** What a new backup is waiting for. */
  | { readonly type: 'backup-progress'; readonly message: string }
  /** The upload of an application, or the step that the site is at. */
  | { readonly type: 'app-progress'; readonly message: string }
  /** The node has accepted the request to leave. */
  | { readonly type: 'leaving'; readonly message: string }
  | { readonly type: 'admitted' | 'banned'; readonly node: NamedNode }
  /** What a spec request changes, with secrets hidden. Emitted before it is signed. */
  | { readonly type: 'spec-changes'; readonly changes: readonly SpecChange[] }
  /** What a configuration changes. Emitted before it is uploaded. */
  | { readonly type: 'config-preview'; readonly preview: ConfigPreview }
  /** The upload of an image to the first node. `share` goes from 0 to 1. */
  | {
      readonly type: 'upload'
      readonly release: Release
      readonly share: number
      /** What this computer has sent so far. */
      readonly sentBytes?: number
      /** The node downloads it from this registry instead. */
      readonly source?: string
    }
  /** What a restore, a recovery or a heal is waiting for. */
  | { readonly type: 'recovering'; readonly message: string }
  /** A rekey, a restore or a heal has replaced the network token. It is a secret. */
  | { readonly type: 'token-rotated'; readonly token: string }
  /** The signed rollout request is about to be sent. Before this event, an abort leaves the rollout as it was. */
  | { readonly type: 'rollout-submitting' }
  /** The cluster has the request. `isNew` is false if the same rollout had been requested before. */
  | { readonly type: 'rollout-started'; readonly release: Release; readonly isNew: boolean }
  /** The state of a rollout that has not ended, on every poll. */
  | {
      readonly type: 'rollout-progress'
      readonly rollout: RolloutResource
      /** What the client still waits for, if the cluster already regards the rollout as finished. */
      readonly waiting?: string
    }

/** Options of a change of an application. */
export interface AppChangeOptions extends RequestOptions {
  /** False: resolve when the site has the request. */
  readonly wait?: boolean
  /** False: take no backup first. */
  readonly backup?: boolean
  readonly timeoutMs?: number | undefined
}

/** How a release is applied. */
export interface AppOptions extends AppChangeOptions {
  /** Returns what this site adds to the application of that name. */
  readonly settings?: (name: string) => AppSettings | Promise<AppSettings>
  /** Lets the release's key raise the version from a stick. */
  readonly delegate?: boolean
  /** The same, and follows the release's tag. */
  readonly follow?: boolean
  /** When the tag's releases are applied. Null: always. Default: the window of rollouts. */
  readonly window?: RolloutStrategy['window'] | undefined
  readonly pollMs?: number | undefined
}

/** What one site adds to an application. */
export interface AppSettings {
  /** The text of a values file, by part. */
  readonly values?: Readonly<Record<string, string>>
  /** The text of `secrets.age`, and the age identity that opens it. Left out: the site keeps its secrets and other values. */
  readonly secrets?: string
  readonly secretsKey?: string
  /** One of these keys, in PEM, must have signed the release. Optional for a file. */
  readonly releaseKeys?: readonly string[]
}

/** What a warning is about. */
export type WarningCode =
  | 'not-token-key'
  | 'token-key-removed'
  | 'token-exposed'
  | 'data-not-rolled-back'
  | 'volume-not-saved'
  | 'release-missing'
  | 'backup-on-node'
  | 'token-rotated'
  | 'rule-unmatched'
  | 'rule-overridden'
  | 'vouchers-disabled'
  | 'no-address-to-block'
  | 'no-spare-worker'
  | 'volumes-stranded'
  | 'volumes-unknown'
  | 'name-not-in-certificate'
  | 'even-server-count'
  | 'k3s-flag'
  | 'invalid-config'
  | 'rollout-replaced'
  | 'rollout-joined'
  | 'node-stays-excluded'
  | 'channel-ended'
  | 'failed-release-dropped'

/** What became of a signed request within a few seconds. */
export interface ChangeResult {
  /** Whether a plan has applied it. If not, it stays pending. */
  readonly applied: boolean
  /** The `VotersQuorum` condition, if the request is pending because the voters have lost quorum. */
  readonly noQuorum?: Condition | undefined
}

/** The result of a spec change. If `changes` is empty, or in a dry run, nothing was signed. */
export interface SpecResult extends ChangeResult {
  readonly changes: readonly SpecChange[]
  /** The generation that has the change or, if it is not applied, the latest one. */
  readonly generation: number
}

/** Options of `setSpec` and `applySpec`. */
export interface SpecOptions extends RequestOptions {
  /** Only validate and report the changes. Needs no key. */
  readonly dryRun?: boolean | undefined
}

/** The result of `remove`. */
export interface RemoveResult extends ChangeResult {
  readonly message: string
  readonly name: string
  readonly isServer: boolean
  /** How long the node has been silent; undefined if it was never heard from. */
  readonly silentMs: number | undefined
  /** How long it must be silent before it is removed. */
  readonly deadAfterMs: number
}

/** What a configuration may do to cluster-wide settings that have changed since the last one was applied. */
export interface SettingsOptions {
  /** Overwrite them. Default: refuse the file with ERR_SITE_SETTINGS. */
  readonly force?: boolean | undefined
  /** Overwrite only the values with these digests, which a site folder keeps. */
  readonly knownSettings?: readonly string[] | undefined
}

/** Options of the calls that wait. */
export interface WaitOptions extends RequestOptions {
  /** Reject with ERR_TIMEOUT after this long. Default: no limit. */
  readonly timeoutMs?: number | undefined
}

/** Options of the calls that begin a new epoch. */
export interface EpochOptions extends WaitOptions {
  /** Names or ids of the servers and voters that are permanently gone. Needed if the cluster has lost a quorum. */
  readonly lost?: readonly string[] | undefined
}

/** Options of `backupConfig`. */
export interface BackupConfigOptions extends RequestOptions {
  /** Bootstrap with this many machines instead of as many as before. */
  readonly machines?: number | undefined
  /** As for `restore`. The file then gets a new token, since that key can read the old one. */
  readonly backupKey?: string | undefined
}

/** Options of `restore`. */
export interface RestoreOptions extends EpochOptions {
  /** A directory with files of `muster app build`. Those that the restored site runs are uploaded. */
  readonly releases?: string | undefined
  /** A key that may read the volumes in the off-site bucket. */
  readonly credentials?: VolumeOptions['credentials']
  /** Path of a key that only decrypts the backup, such as one that was removed since. Default: the client's key. */
  readonly backupKey?: string | undefined
  /** Also replace k3s' keys. This happens anyway if the cluster's were replaced after the backup was taken. */
  readonly rekey?: boolean | undefined
}

/** Options of `recover`. */
export interface RecoverOptions extends EpochOptions {
  /** As for `restore`. */
  readonly credentials?: VolumeOptions['credentials']
  /** As for `restore`. */
  readonly backupKey?: string | undefined
  /** The id of a backup that a surviving node holds, or its beginning. Default: the newest database or backup. */
  readonly backup?: string | undefined
  /** Uses the newest database of a server, even if a backup is newer or is being restored. */
  readonly database?: boolean
}

/** Options of `rekey`. */
export interface RekeyOptions extends EpochOptions {
  /** Names or ids of nodes to ban first. */
  readonly stolen?: readonly string[] | undefined
}

/** The epoch whose Kubernetes API is ready. */
export interface RecoveryResult {
  readonly epoch: number
  /** Name of its first server. */
  readonly first: string
  readonly newKeys: boolean
  /** Set if a volume is not known to have its data back. The warnings say which, and why. */
  readonly lacksVolumes?: true
}

/** Options of `heal`. Each side is named by one of its nodes, or by the beginning of its cluster's id. */
export interface HealOptions extends WaitOptions {
  readonly keep: string
  /** By default, the only other side. */
  readonly drop?: string | undefined
}

/** Options of `setAdmission`. */
export interface AdmissionOptions extends RequestOptions {
  /** Lets any operator key admit the nodes. The token for new nodes then names that key. Needs 0.5.0 on every node. */
  readonly takesOver?: boolean
}

/** The result of `heal`. */
export interface HealResult {
  /** Names of the nodes of the dropped side. */
  readonly nodes: readonly string[]
}

/** Options of `discardVolume`. */
export interface DiscardOptions extends RequestOptions {
  /** Only on this node. */
  readonly node?: string | undefined
  /** The claims whose data may be deleted although no protected data has taken its place. */
  readonly acceptLoss?: readonly string[] | undefined
}

/** Options of `drain`. */
export interface DrainOptions extends RequestOptions {
  /** Stop waiting for pods after this long. Default: five minutes. */
  readonly drainTimeoutMs?: number | undefined
}

/** Options of `leave`. `timeoutMs` limits the wait for the moves of volumes, and starts again after the drain. */
export interface LeaveOptions extends WaitOptions, DrainOptions {
  /** Stay, and reject with ERR_ORDER_REFUSED, if the drain cannot move a volume away. The agent must run 0.5.0 or later. */
  readonly unlessStranded?: boolean | undefined
  /** With `unlessStranded`: the claims that may stay behind all the same. */
  readonly acceptLoss?: readonly string[] | undefined
  /** Default: true. */
  readonly drain?: boolean | undefined
  /** Default: true. If false, returns after the first response, and the agent continues in the background. */
  readonly wait?: boolean | undefined
}

/** Options of `kubeconfig`. */
export interface KubeconfigOptions extends RequestOptions {
  /** `HOST[:PORT]` at which the caller reaches a server. */
  readonly server?: string | undefined
}

/** The result of `kubeconfig`. */
export interface KubeconfigResult {
  readonly kubeconfig: string
  /** When its client certificate expires. */
  readonly expiresAt: Date | undefined
  /** The SSH tunnel that must run for it to work, as a shell command; undefined if it needs none. */
  readonly tunnel: string | undefined
}

/** Options of `createVoucher`. */
export interface VoucherOptions extends RequestOptions {
  /** How many machines may join with it. */
  readonly machines: number
  readonly until: Date
  /** The site's token. With it, no agent is contacted. */
  readonly token?: string | undefined
}

/** How a rollout proceeds. */
export interface StrategyOptions extends RequestOptions {
  /** Default for a new rollout: one worker at a time, at any hour, without a check. `parseWindow` makes a window. */
  readonly strategy?: Partial<RolloutStrategy> | undefined
  /** Names or ids of nodes to exclude. */
  readonly without?: readonly string[] | undefined
  /** Names or ids of nodes that an earlier request has excluded, and that take part again. */
  readonly include?: readonly string[] | undefined
}

/** Options of `resumeRollout`. */
export interface ResumeOptions extends StrategyOptions {
  /** Nodes reboot although Kubernetes holds them, until the next request or image. */
  readonly ignoreHolds?: boolean | undefined
}

/** Options of `delegateRollout`. */
export interface DelegateOptions extends StrategyOptions {
  /** The image key in PEM; its public half is enough. Default: the only one that the node trusts, after `confirm`. */
  readonly imageKey?: string | undefined
}

/** Options of `restartNodes`. Its `without` applies to this restart alone. */
export interface RestartOptions extends Omit<RolloutOptions, 'include'> {
  /** Names or ids. Default: all nodes. */
  readonly nodes?: readonly string[] | undefined
}

/** Options of `applyConfig`. */
export interface RolloutOptions extends StrategyOptions, WaitOptions {
  /** Default: true. If false, returns once the rollout has started. */
  readonly wait?: boolean | undefined
}

/** Options of `rollOutImage`. */
export interface ImageRolloutOptions extends RolloutOptions {
  /**
   * Private image keys in PEM, the present one first. If the nodes trust only a former one, an image that the present one
   * has signed is signed with that for this rollout.
   */
  readonly imageKeys?: readonly string[] | undefined
  /** The source is a tag in a registry, and the site also rolls out every newer image that is pushed to it. */
  readonly follow?: boolean | undefined
  /** How often one node checks that tag. Default: every five minutes. */
  readonly pollMs?: number | undefined
}

/** Options of a rollout that is only checked. */
export type ImagePreviewOptions = StrategyOptions &
  Pick<ImageRolloutOptions, 'follow' | 'pollMs' | 'imageKeys'>

/** How a rollout ended. */
export interface RolloutResult {
  /** `done`: every online node is up to date. `failed`: see `rollout.message`. `started`: the caller did not wait. */
  readonly outcome: 'done' | 'failed' | 'started'
  readonly rollout: RolloutResource
}

/** What `rollOutImage` would do. */
export interface RolloutPreview extends Resource<'RolloutPreview'> {
  readonly image: Release
  readonly pace: RolloutStrategy
  /** The nodes that are not excluded. */
  readonly items: readonly RolloutItem[]
}

/** What `applyConfig` would do. */
export interface ConfigPreview extends Resource<'ConfigPreview'> {
  /** What differs in the file, with secrets hidden. */
  readonly changes: readonly SiteChange[]
  /** The cluster-wide settings that change, from the values that the cluster has. */
  readonly settings: readonly SpecChange[]
  readonly items: readonly (Pick<RolloutItem, 'nodeId' | 'name' | 'role'> & {
    /** `applies`: nothing restarts. `restarts`: it reboots. `unknown`: it is offline, and rules may match it. */
    readonly consequence:
      | 'nothing'
      | 'applies'
      | 'agent-restarts'
      | 'k3s-restarts'
      | 'restarts'
      | 'unknown'
      | 'left-out'
  })[]
  /** The applications, or else the namespaces, that are down while a node reboots, because their pods cannot move. */
  readonly pauses: readonly { readonly application: string; readonly node: string }[]
}

/** What a support bundle contains. */
export interface SupportResult {
  readonly bytes: number
  /** All nodes of the site. */
  readonly nodes: number
  /** The nodes whose logs and configuration it lacks. */
  readonly missing: readonly { readonly nodeId: string; readonly name: string; readonly reason: string }[]
}

/** Where a recovery key comes from: the site or a backup file, by a node's name or id, or the screen of the locked machine. */
export type RecoveryKeySource =
  | { readonly node: string; readonly backup?: string | undefined }
  | { readonly code: string }

/** Which machines a node boots over the network. */
export interface NetbootOptions {
  readonly machines: number
  readonly durationMs: number
  /** Only machines with one of these MAC addresses. Default: any. */
  readonly macs?: readonly string[] | undefined
  /** The node's network interface. Default: its only one. */
  readonly interface?: string | undefined
}

/** Options of a move or a restore of volumes. */
export interface VolumeOptions extends RequestOptions {
  /** The name of the node that gets them. */
  readonly to?: string | undefined
  /** Uses the last backup up to this time. */
  readonly at?: Date | undefined
  /** Restores the backups of this PersistentVolume, if the claim has had several. */
  readonly fromVolume?: string | undefined
  /** The id of the node whose data is used, even if the cluster cannot confirm that it had the volume. */
  readonly fromNode?: string | undefined
  /** Restores into a new claim of this name. */
  readonly newClaim?: string | undefined
  /** Stops the operation that the same call has started. */
  readonly cancel?: boolean | undefined
  /** As for `restore`. */
  readonly backupKey?: string | undefined
  /** A key that may list and read the off-site bucket. */
  readonly credentials?:
    | {
        readonly accessKeyId: string
        readonly secretAccessKey: string
        readonly sessionToken?: string | undefined
      }
    | undefined
}

/** Where volumes are after a move or a restore. */
export interface VolumeResult {
  /** Empty if there was nothing to do. */
  readonly node: string
  /** `takenAt`: the second of the backup that a volume has; without one, it has all its data, unless `isEarlier`. */
  readonly changes: readonly {
    readonly claim: string
    readonly takenAt: number | undefined
    readonly isEarlier?: boolean
  }[]
}
