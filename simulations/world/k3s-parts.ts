import { accessKeyOf, configPath, tokenPath } from '../../src/core/k3s/files.ts'
import type { AccessRule, ApiAccess, K3sRole } from '../../src/core/k3s/types.ts'
import type { Random } from '../../src/core/model/random.ts'
import type { Timeline } from '../kernel/timeline.ts'

// The data of the model of k3s and etcd, and what it needs from the world.

/** Who may reach the API of a machine, and the version of these rules if the previous release wrote them. */
export interface PlaceAccess extends AccessRule {
  readonly rulesVersion: number | undefined
}

/** One member of an etcd. */
export interface Member {
  readonly id: string
  readonly machine: number
  readonly address: string
  name: string
  learner: boolean
  /** Since when it has been running; undefined: it is not running. */
  since: number | undefined
  /** Last moment at which a learner ran. */
  progressAt: number
}

/** What a database or a backup holds. */
export interface Snapshot {
  readonly writes: readonly string[]
  readonly authority: string
  /** Whether its keys were replaced since the bootstrap. */
  readonly hasNewKeys: boolean
}

/** An etcd cluster that one `cluster-init` or one restore has made. */
export interface Etcd {
  readonly key: string
  readonly authority: string
  readonly token: string
  members: Member[]
  /** Every acknowledged write, in order, and how many of them came from a restore. */
  writes: readonly string[]
  readonly restoredWrites: number
  readonly hasNewKeys: boolean
  readonly removed: Set<string>
  /**
   * Machines whose Node object somebody deleted while they led k3s' own controllers, and when that lease ends: their k3s
   * removes itself, and does so again at each start before that.
   */
  readonly deleted: Map<number, number>
}

/** The k3s data on the disk of one machine, and the state of its unit. */
export interface Place {
  /** The CA on the disk; empty: none. */
  authority: string
  /** Authorities made here, by grant. */
  readonly made: Map<number, string>
  etcd: { readonly key: string; readonly memberId: string } | undefined
  /** What its database holds, and when that last changed. */
  writes: readonly string[]
  writtenAt: number
  hasNewKeys: boolean
  /** The result of a restore that is not in its place yet. */
  built: (Snapshot & { readonly grant: number }) | undefined
  hasStaleNodes: boolean
  tombstone: boolean
  files: string
  role: K3sRole | undefined
  server: string
  pin: string
  token: string
  /** The configuration file: as it is on the disk, and as k3s read it at its last start. */
  config: string
  readConfig: string
  /** Lost with the power. */
  access: PlaceAccess | undefined
  unit: 'absent' | 'stopped' | 'starting' | 'running'
  readyAt: number
  /** When the process started, and from when on its certificates end soon: a restart renews them. */
  startedAt: number
  renewalAt: number
  detail: string
  /** Counts starts and stops, so that the timer of an earlier start knows that it is outdated. */
  run: number
  registered: boolean
}

/** A machine that has nothing of k3s. */
export function freshPlace(): Place {
  return {
    authority: '',
    made: new Map(),
    etcd: undefined,
    writes: [],
    writtenAt: 0,
    hasNewKeys: false,
    built: undefined,
    hasStaleNodes: false,
    tombstone: false,
    files: '',
    role: undefined,
    server: '',
    pin: '',
    token: '',
    config: '',
    readConfig: '',
    access: undefined,
    unit: 'absent',
    readyAt: 0,
    startedAt: 0,
    renewalAt: Number.POSITIVE_INFINITY,
    detail: '',
    run: 0,
    registered: false,
  }
}

/** k3s' files on the disk, as far as the model reads them. */
export function readFiles(
  place: Place,
  files: readonly { readonly path: string; readonly content: string }[],
): void {
  const config = files.find((file) => file.path === configPath)?.content ?? ''
  place.config = config
  place.server = /^server: "https:\/\/\[?([^"\]]*?)\]?:\d+"$/m.exec(config)?.[1] ?? ''
  place.token = /initial-cluster-token=([^"]*)/.exec(config)?.[1] ?? ''
  place.pin = /^K10(.*?)::/.exec(files.find((file) => file.path === tokenPath)?.content ?? '')?.[1] ?? ''
}

/** Whether the server was started with an API. One without still answers as a supervisor, and lets others join. */
export function runsApi({ readConfig }: Pick<Place, 'readConfig'>): boolean {
  return !readConfig.includes('\ndisable-apiserver: true\n')
}

/** What the model needs from the world. */
export interface K3sSurroundings {
  readonly timeline: Timeline
  readonly random: Random
  readonly startMs: readonly [number, number]
  readonly promoteMs: number
  /** Whether the machine has power. */
  powered(machine: number): boolean
  /** Whether packets pass both ways between two machines. */
  reaches(a: number, b: number): boolean
  /** Whether k3s hangs on this machine now: it neither starts nor answers. */
  hangs(machine: number): boolean
  /** Overlay address of a machine now. */
  addressOf(machine: number): string
  /** The backup with this id, if the machine can read it. */
  backup(machine: number, id: string): Snapshot | undefined
  /** Whether k3s can restore this backup, or the database of this member. */
  restores(source: string): boolean
  /** Reports what happened, for checkers and traces. */
  tell(what: K3sEvent): void
}

/** What k3s and etcd did. */
export interface K3sEvent {
  readonly machine: number
  readonly what:
    | 'cluster made'
    | 'restored'
    | 'joined'
    | 'promoted'
    | 'evicted'
    | 'removed'
    | 'removal refused'
    | 'join refused'
    | 'tombstone'
    | 'cleared'
    | 'running'
    | 'stopped'
  readonly detail: string
  readonly etcd: Etcd | undefined
}

/** The access that a step sets. */
export function accessOf({
  allow,
  barred,
  rulesVersion,
}: {
  readonly allow: ApiAccess
  readonly barred: readonly string[]
  readonly rulesVersion?: number
}): PlaceAccess {
  return { allow, barred, rulesVersion }
}

/** The key that the release of this machine gives to its rules. */
export function accessKeyIn(access: PlaceAccess | undefined): string {
  if (access === undefined) return ''
  const key = accessKeyOf(access)
  return access.rulesVersion === undefined ? key : key.replace(/\d+$/, String(access.rulesVersion))
}
