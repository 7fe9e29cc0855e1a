import type { VolumeIntent } from './volume-resources.ts'
import type { Resource } from './resources.ts'

/** What is happening to an application. `running`, `failed` and `removed` are final. */
export type AppStep =
  | 'checking'
  | 'spreading'
  | 'waiting'
  | 'backing-up'
  | 'upgrading'
  | 'verifying'
  | 'pruning'
  | 'rolling-back'
  | 'running'
  | 'failed'
  | 'removed'

/** A release of an application. */
export interface AppVersion {
  /** SHA-256 of its signed index. */
  readonly release: string
  readonly version: string
}

/** One application of a site. */
export interface AppItem {
  readonly name: string
  readonly namespace: string
  /** Rises with each request or delegated release; 0 for that of install media. */
  readonly serial: number
  readonly step: AppStep
  /** What the step waits for, or why the change failed. */
  readonly message: string
  /** Null after a removal. */
  readonly wanted: AppVersion | null
  readonly running: AppVersion | null
  /** What a rollback goes to. */
  readonly previous: AppVersion | null
  /** Digest of the site's values and secrets for the wanted version. */
  readonly settings?: string | undefined
  /** Whether the latest request is a rollback. */
  readonly isRollback: boolean
  /** The registry tag that the site follows; may be empty. */
  readonly channel: string
  /** The public key whose releases the site takes by itself, from a channel or a stick. */
  readonly releaseKey?: string | undefined
  /** The Deployments, StatefulSets and DaemonSets with which it has passed its last check. */
  readonly workloads?: readonly string[] | undefined
  /** Online nodes that lack its images. */
  readonly lacking: readonly string[]
  /** Sentences about the channel, the backups before the last change, and what was kept. */
  readonly notes: readonly string[]
}

/** The applications of a site. */
export interface AppList extends Resource<'AppList'> {
  /** `cache`: no server responds, and this is what the node heard last. */
  readonly source: 'cluster' | 'cache'
  /** Set while `items` is empty, but a first release is being read or fetched. */
  readonly isArriving?: boolean
  readonly items: readonly AppItem[]
}

/** A signed request about an application, in JSON. */
export interface AppRequestBody {
  readonly submission: string
}

/** What applying a release would change. */
export interface AppDiff extends Resource<'AppDiff'> {
  readonly from: AppVersion | null
  readonly to: AppVersion
  readonly items: readonly AppChange[]
}

/** One Kubernetes object in a diff. `keep`: the release drops it, but it stays. */
export interface AppChange {
  readonly action: 'add' | 'change' | 'prune' | 'keep'
  readonly object: string
  /** One line for each changed field. Those of a Secret have no values. */
  readonly fields: readonly string[]
}

/** The release that is about to be uploaded. */
export interface AppUpload {
  readonly id: string
  /** A key for the site's bucket. The node then fetches the release itself, and asks for no chunks. */
  readonly credentials?: VolumeIntent['credentials']
}
