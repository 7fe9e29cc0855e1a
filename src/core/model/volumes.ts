// Local volumes: how their directories are named, and the ports through which the agent saves and moves them.

export const defaultStorage = '/var/lib/rancher/k3s/storage'
/** The restic repositories of a node. */
export const storeDirectory = '/var/lib/rancher/muster/volumes'

/** A volume that moves names this node, which does not exist, so that its pods are scheduled nowhere. */
export const nowhere = 'moving.muster.invalid'

/** The place of a copy that `muster backup create` has fetched. */
export const computer = 'computer'

/** local-path names volume, namespace and claim. Each move or restore adds a generation and its own id. */
export const directoryPattern: RegExp =
  /^(pvc-[0-9a-f-]{36})_([a-z0-9-]+)_([a-z0-9.-]+)(?:_(\d{1,9})-[0-9a-f]{8})?$/

/** Pods mount these to reach the system, or for files that no Linux keeps. Any other path may hold data. */
export const systemDirectory: RegExp =
  /^\/(proc|sys|dev|run|tmp|etc|usr|s?bin|lib(64)?|boot|opt\/cni|var\/(run|lock|log|tmp|cache))(\/|$)/

/** The kernel, k3s, its plugins and muster manage everything below these. */
const managedTrees = [
  ...['/proc', '/sys', '/run', '/var/run', '/var/lock', '/lib/modules', '/etc/cni', '/opt/cni'],
  ...['cni', 'systemd', 'rancher/muster'].map((name) => `/var/lib/${name}`),
  ...['agent', 'data', 'server'].map((name) => `/var/lib/rancher/k3s/${name}`),
  ...['pods', 'plugins', 'plugins_registry', 'device-plugins', 'pod-resources'].map(
    (name) => `/var/lib/kubelet/${name}`,
  ),
]
/** Pods mount these whole to reach the system. A directory of their own below them is data. */
const managedDirectory =
  /^\/(dev(?!\/shm\/).*|etc|usr|boot|var\/lib\/kubelet|var\/log(\/(pods|containers|journal))?)?$/

/** Whether a pod that mounts this normalised path reaches the system's own state, and not data. */
export function isSystemState(path: string): boolean {
  return managedDirectory.test(path) || managedTrees.some((tree) => `${path}/`.startsWith(`${tree}/`))
}

export function containsSystemState(path: string): boolean {
  return managedTrees.some((tree) => tree.startsWith(`${path}/`))
}

export interface VolumeDirectory {
  readonly name: string
  readonly volume: string
  readonly claim: string
  /** Of two directories of one volume, the higher generation has the current data, whatever a restored etcd says. */
  readonly generation: number
}

/** Reads the last part of a path. `volume` is empty unless local-path has named it. */
export function directoryOf(path: string): VolumeDirectory {
  const name = path.slice(path.lastIndexOf('/') + 1)
  const [, volume = '', namespace, claim, generation = 0] = directoryPattern.exec(name) ?? []
  return { name, volume, claim: `${namespace}/${claim}`, generation: Number(generation) }
}

export function directoryName(
  { volume, claim, generation }: Omit<VolumeDirectory, 'name'>,
  id: string,
): string {
  return `${volume}_${claim.replace('/', '_')}_${generation}-${id.slice(0, 8)}`
}

export interface ClaimMarks {
  readonly labels?: Readonly<Record<string, string>> | undefined
  readonly annotations?: Readonly<Record<string, string>> | undefined
}

/** What is needed to create a volume and its claim again. */
export interface VolumeShape extends ClaimMarks {
  readonly accessModes?: readonly string[] | undefined
  readonly storageClass: string
  readonly capacity: string
  /** 0.5.0 records none. */
  readonly reclaimPolicy?: string | undefined
}

/** A PersistentVolume whose data is on one node. */
export interface LocalVolume {
  readonly name: string
  /** `namespace/name`; empty if it was never bound. */
  readonly claim: string
  /** Empty for a host path that is on whichever node its pod runs. */
  readonly node: string
  /** Empty if a driver keeps the data. */
  readonly path: string
  /** Seconds since 1970; 0 if unknown. */
  readonly createdAt: number
  /** Only of a `local` volume of local-path. muster saves and moves no other: a `hostPath` volume can start empty. */
  readonly shape?: VolumeShape
  /** Its claim belongs to a pod, and ends with it. */
  readonly isEphemeral?: boolean
  /** Its claim was deleted. Another claim may have that name by now. */
  readonly isReleased?: boolean
  /** Whether local-path leaves its deletion to muster. Left out if another provisioner has made it. */
  readonly isGuarded?: boolean
  /** Those of its claim that begin with `muster/backup`. */
  readonly annotations?: Readonly<Record<string, string>>
  /** The id of the node that each of its last generations was on. Servers record it, and a name may be reused. */
  readonly writers?: Readonly<Record<number, string>>
}

/** A place other than a local volume where pods can keep data. */
export interface OtherStorage {
  readonly kind: 'hostPath' | 'claim' | 'volume'
  readonly namespace: string
  /** The path, the name of the claim, or that of a volume which the pod defines itself, such as an NFS share. */
  readonly name: string
}

/** Data of pods that a command would erase. */
export interface StoredVolume {
  /** The name by which its owner gives it up. For a `hostPath`, or a `disk` that cannot be inspected, that is its path. */
  readonly claim: string
  readonly kind: 'volume' | 'set-aside' | 'backups' | 'hostPath' | 'disk'
  readonly path: string
}

export interface OpenRepository {
  readonly path: string
  readonly password: string
  /** Set if its packs need not all be on this disk. */
  readonly absent?: AbsentPacks | undefined
}

/** The packs of a repository that are elsewhere, by their paths in it. If a method rejects, restic ends with that error. */
export interface AbsentPacks {
  /** With their sizes. */
  list(): Promise<ReadonlyMap<string, number>>
  /** Puts one into its place for a while. */
  bring(name: string): Promise<void>
  /** restic has deleted it. */
  forget(name: string): void
  /** restic has written a pack, and waits for this. */
  makeRoom(): Promise<void>
}

export interface SnapshotJob {
  readonly repository: OpenRepository
  readonly directory: string
  /** Files that have not changed since this snapshot are not read. */
  readonly parent: string | undefined
  /** The result is `changed` if anything writes to the directory meanwhile. */
  readonly mustRest?: boolean
}

export interface SavedSnapshot {
  readonly id: string
  readonly bytes: number
  /** A draft that may lack files which could not be read. */
  readonly isPartial?: boolean
}

/** A pod on this node that has volumes mounted. */
export interface VolumeUser {
  readonly uid: string
  readonly cgroup: string
  readonly volumes: readonly string[]
  /** The running containers that mount any. */
  readonly containers: readonly { readonly id: string; readonly volumes: readonly string[] }[]
}

/** Port: restic, and the pods and files of this machine. */
export interface VolumeTools {
  create(repository: OpenRepository, signal: AbortSignal): Promise<void>
  /** One complete snapshot for each job. With `pause`, the pods are frozen throughout, and for no longer than that. */
  snapshot(
    jobs: readonly SnapshotJob[],
    options: {
      readonly pause?: { readonly users: readonly VolumeUser[]; readonly seconds: number }
      /** Files may vanish meanwhile. */
      readonly isDraft?: boolean
      readonly signal: AbortSignal
    },
  ): Promise<readonly SavedSnapshot[] | 'too-slow' | 'changed'>
  /** Whether the file system of this directory, which is created, can make reflink copies. */
  canClone(parent: string): Promise<boolean>
  /** Makes a reflink copy of each job's directory while the pods are frozen. Returns whether all are of one moment. */
  clone(
    jobs: readonly (SnapshotJob & { readonly clone: string })[],
    options: {
      readonly pause: { readonly users: readonly VolumeUser[]; readonly seconds: number }
      readonly signal: AbortSignal
    },
  ): Promise<boolean>
  /** Makes `target` hold the snapshot's directory, durably. @param base the snapshot that it already holds */
  restore(
    repository: OpenRepository,
    what: { readonly snapshot: string; readonly target: string; readonly base?: string | undefined },
    signal: AbortSignal,
  ): Promise<void>
  /** Decrypts everything, and returns the damage that it finds. Throws if it cannot tell. */
  check(repository: OpenRepository, signal: AbortSignal): Promise<string | undefined>
  /** Has the next snapshot read every file that has changed since this second. Returns whether that worked. */
  markChanged(directory: string, since: number): Promise<boolean>
  /** Whether any file or directory in it may have changed since this second. */
  hasChanged(directory: string, since: number): Promise<boolean>
  /** Writes those files to the disk, so that the next write through mmap changes their times. Returns whether that worked. */
  flush(directory: string, since: number): Promise<boolean>
  /** Keeps the listings of all snapshots on this disk, so that later backups read no absent pack. */
  keepListings(repository: OpenRepository, signal: AbortSignal): Promise<void>
  prune(repository: OpenRepository, spareBytes: number, signal: AbortSignal): Promise<void>
  /** Waits until no restic uses the repository, not even that of an earlier agent. */
  idle(path: string, signal: AbortSignal): Promise<void>
  users(): Promise<readonly VolumeUser[]>
  /** Runs a shell command in a container, and throws unless it succeeds. */
  exec(container: string, command: string): Promise<void>
  /** Ends the pauses of earlier agents. */
  thaw(): Promise<void>
  /** The bytes that a directory takes on the disk. */
  sizeOf(path: string): Promise<number>
  remove(path: string): Promise<void>
}

/** Port: a directory as a stream, with its owners, attributes, links and holes. */
export interface VolumeArchives {
  /** Throws unless this machine can do the rest. */
  check(): Promise<void>
  /** Ends without an error only if it is complete. */
  pack(directory: string): AsyncGenerator<Uint8Array, void>
  /** Creates the packed directory in an empty one, durably. */
  unpack(parts: AsyncIterable<Uint8Array>, target: string): Promise<void>
}

export interface S3Credentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string | undefined
}

/** Port: a directory or a bucket outside the site. */
export interface OffsiteTarget {
  readonly kind: 'directory' | 's3'
  readonly address: string
  put(name: string, path: string, signal: AbortSignal): Promise<void>
  get(name: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  folders(name: string, signal: AbortSignal): Promise<readonly string[]>
  /** A bucket's key may only upload, so a bucket has neither of these. */
  has?(name: string): Promise<boolean>
  remove?(name: string): Promise<void>
  /** A directory on one of the node's own disks gets its copies, but protects nothing. */
  isOnMachine?(): Promise<boolean>
}
