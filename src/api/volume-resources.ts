import type { ErrorResource, Resource } from './resources.ts'

/** One backup of a volume. */
export interface VolumeBackup {
  readonly claim: string
  readonly volume: string
  /** Seconds since 1970. It has everything that was written before. */
  readonly takenAt: number
  /** Of two backups of one directory, the later has the higher number, even if a clock was wrong. */
  readonly order?: number | undefined
  readonly bytes: number
  /** The node that took it. */
  readonly node: string
  /** The reachable nodes that have it, `directory` or `s3` for off-site copies, and `computer` for an operator's. A name may be followed by ` (damaged)`. */
  readonly places: readonly string[]
  /** restic's repository and snapshot, and the one directory in that. */
  readonly repository: string
  readonly snapshot: string
  readonly directory: string
}

/** The backups that reachable nodes hold, the newest first. */
export interface VolumeBackupList extends Resource<'VolumeBackupList'> {
  readonly items: readonly VolumeBackup[]
}

/** Volumes, by their claims as `namespace/name` or by a namespace. With neither, all that are backed up. */
export interface VolumeSelection {
  readonly claims?: readonly string[] | undefined
  readonly namespace?: string | undefined
}

/** Whose off-site copies to verify, and a key that may list and read the bucket. */
export interface VolumeCheckRequest extends VolumeSelection {
  readonly credentials?: VolumeIntent['credentials']
}

/** An off-site copy that was read completely, and is intact now. */
export interface VolumeCheck {
  readonly claim: string
  /** `directory` or `s3`. */
  readonly place: string
  readonly files: number
  /** How many of them were missing or damaged, and were uploaded again. */
  readonly repaired: number
}

/** Data of a claim on one node's disk. */
export interface VolumeHolding {
  readonly claim: string
  readonly kind: 'volume' | 'set-aside' | 'backups'
  readonly path: string
  /** `saved`: another node has the same data, or what became of it. `movable`: the node moves it when it leaves. `ephemeral`: it ends with its pod. */
  readonly state: 'saved' | 'movable' | 'ephemeral' | 'unsaved'
}

/** What a reset of this node would erase. */
export interface VolumeHoldingList extends Resource<'VolumeHoldingList'> {
  readonly items: readonly VolumeHolding[]
}

/** What an operator asks for. `recover` finds the current data of volumes after etcd was restored. */
export interface VolumeIntent {
  readonly action: 'move' | 'restore' | 'recover'
  readonly claims: readonly string[]
  /** The name of a node. */
  readonly to?: string | undefined
  /** The last backup up to this second. */
  readonly at?: number | undefined
  /** The PersistentVolume whose backups a restore uses, if the claim has had several. */
  readonly fromVolume?: string | undefined
  /** The id of the node whose data is used, even if the cluster cannot confirm that it had the volume. */
  readonly fromNode?: string | undefined
  readonly newClaim?: string | undefined
  /** A key that may read the off-site bucket. */
  readonly credentials?:
    | {
        readonly accessKeyId: string
        readonly secretAccessKey: string
        readonly sessionToken?: string | undefined
      }
    | undefined
}

/** A key that may list and read the bucket, if the nodes' own may not. */
export interface VolumeSearch {
  readonly credentials?: VolumeIntent['credentials']
}

/** A directory that pods could still mount, although its volume has later data. */
export interface OutdatedVolume {
  readonly claim: string
  readonly node: string
  readonly nodeId: string
  readonly path: string
  /** The last off-site backup of the later data. */
  readonly backup?: VolumeBackup | undefined
}

/** The outdated directories of the reachable nodes. */
export interface OutdatedVolumes {
  readonly items: readonly OutdatedVolume[]
  /** Why an off-site target could not be read; empty if all could. */
  readonly fault: string
}

/** What would happen to one volume. */
export interface VolumeChange {
  readonly claim: string
  /** Its node; empty for a new claim. */
  readonly from: string
  /** That node does not respond, and its pods are deleted by force. */
  readonly isForced: boolean
  /** Set if the data comes from a backup, so that later writes are not in it. */
  readonly backup?: VolumeBackup | undefined
  /** The node that has signed that backup. `unknown`: it is not in the cluster. */
  readonly signer?:
    | { readonly id: string; readonly state: 'reachable' | 'unreachable' | 'banned' | 'unknown' }
    | undefined
  /** Set if the data is a directory that the target reports. `isEarlier`: other data had replaced it. */
  readonly directory?: { readonly path: string; readonly isEarlier: boolean } | undefined
  /** Unreachable nodes, of which one may have later data than that backup although the volume does not name it. */
  readonly absent?: readonly string[] | undefined
  /** The password of that backup as an age file in hex, if only an operator key can open it. */
  readonly sealed?: string | undefined
}

/** How a server would fulfil an intent. Without changes, there is nothing to do. */
export interface VolumeProposal {
  /** Stands for the changes, the cluster and its last operation, so that a signed request is valid once. */
  readonly digest: string
  readonly to: string
  readonly toId: string
  readonly changes: readonly VolumeChange[]
  /** The id of an operation that is already doing this. */
  readonly running?: string | undefined
}

/** A request about volumes that an operator key signs. */
export type VolumeCommand =
  | {
      readonly kind: 'start'
      readonly id: string
      readonly intent: VolumeIntent
      readonly digest: string
      /** Passwords by repository, sealed to the target. */
      readonly passwords: Readonly<Record<string, string>>
    }
  | { readonly kind: 'withdraw'; readonly nodeId: string; readonly path: string; readonly history: string }
  | { readonly kind: 'cancel'; readonly id: string }
  | { readonly kind: 'discard'; readonly node: string; readonly path: string }

/** A `VolumeCommand` as JSON, with the operator key and its signature in hex. */
export interface SignedVolumeCommand {
  readonly text: string
  readonly signer: string
  readonly signature: string
}

/** The id of a move or a restore, or of a repository. */
export interface VolumeQuery {
  readonly id: string
}

/** Asks for the files of a repository. */
export interface VolumeExport extends VolumeQuery {
  /** The first 16 digits of the names of those that the caller has. */
  readonly have: readonly string[]
}

/** Says that an operator's computer has a repository with this snapshot, and at which absolute path. */
export interface VolumeReceipt extends VolumeQuery {
  readonly snapshot: string
  readonly path: string
}

/** Offers a repository to a node: the content of its `catalog.json`. */
export interface VolumeImport {
  readonly catalog: string
}

/** The files of that repository which the node needs next. With none, it has the repository. */
export interface VolumeImportResource extends Resource<'VolumeImport'> {
  readonly id: string
  readonly missing: readonly string[]
}

/** One of those files. */
export interface VolumeFileUpload extends VolumeQuery {
  readonly name: string
  readonly parts: AsyncIterable<Uint8Array>
}

/** A command on an operator's computer that offers a single machine its copies of repositories. */
export interface ComputerVisit {
  /** The absolute path of `volumes` there; empty if the command names none. */
  readonly directory: string
  readonly takesCopies: boolean
}

/** What the node asks of that computer: this file of a repository or, without a name, to complete its copy. */
export interface VolumeErrand extends VolumeQuery {
  readonly kind: 'Errand'
  readonly ticket: string
  readonly claim: string
  readonly name: string
  /** Where the computer has last had the copy. */
  readonly directory: string
}

/** The body is the file, the name of the copy's list, or the reason of a failure. */
export interface ErrandResult {
  readonly ticket: string
  /** `done`, `lacking` or `failed`. */
  readonly outcome: string
  readonly parts: AsyncIterable<Uint8Array>
}

/** A line of a long request about volumes. `Data` continues the file of that name, in base64. */
export type VolumeEvent<Result = null> =
  | { readonly kind: 'Waiting'; readonly message: string }
  | { readonly kind: 'Data'; readonly name: string; readonly data: string }
  | VolumeErrand
  | { readonly kind: 'Done'; readonly result: Result }
  | { readonly kind: 'Heartbeat' }
  | ErrorResource

/** Where else pods can keep data: host paths, inline volumes, and claims of other provisioners. muster saves none of it. */
export interface OtherStorageList extends Resource<'OtherStorageList'> {
  readonly items: readonly {
    readonly kind: 'hostPath' | 'claim' | 'volume'
    readonly namespace: string
    readonly name: string
  }[]
}
