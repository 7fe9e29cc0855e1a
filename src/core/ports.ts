import type { Hash, NodeId } from './model/ids.ts'
import type { Message } from './model/message.ts'
import type { DiscoveredVia, LinkPath, PeerAddress, RefusalCode } from './model/peer.ts'
import type { ReleaseState, ShownSystem, SystemIntent, SystemReport, RolloutAction } from './model/rollout.ts'
import type { OverlayIntent, OverlayState } from './overlay/intent.ts'
import type { DataOrigin, K3sObservation, K3sSecrets, K3sStep, K3sStepResult } from './k3s/types.ts'

// The ports: what the core's effects need from the outside. Network, Store and OverlayDevice each
// have an acceptance suite in test/support/ports, which the real adapter and the fake both pass. (`Crypto` is in
// model/crypto.ts, because the core itself calls it.)

export type { DiscoveredVia, LinkPath, PeerAddress, RefusalCode }

export type NetworkEvent =
  /** A peer was admitted: messages flow from now on. Repeated when its address or its path changes. */
  | {
      readonly kind: 'peer-up'
      readonly peer: NodeId
      readonly endpoint: string
      readonly via: DiscoveredVia
      /** Left out: `lan`. */
      readonly path?: LinkPath
      /** On a relayed path: the node id of the relaying member, or the name of the relay. */
      readonly relay?: string
    }
  /** Also for a link that neither end keeps or uses, which is closed. A message opens a new one. */
  | { readonly kind: 'peer-down'; readonly peer: NodeId; readonly reason: string }
  /** An identity was heard of, admitted or not. One that only mDNS named, which can be faked, must connect first. */
  | { readonly kind: 'peer-found'; readonly peer: NodeId; readonly via: DiscoveredVia }
  | {
      readonly kind: 'peer-refused'
      readonly peer: NodeId | undefined
      readonly address: string
      readonly code: RefusalCode
      readonly detail: string
    }
  | { readonly kind: 'message'; readonly from: NodeId; readonly message: Message }
  /** The dialable addresses or the links of this machine changed. */
  | {
      readonly kind: 'machine-changed'
      readonly endpoints: readonly string[]
      readonly localNetworks: readonly string[]
      readonly linkUp: boolean
    }

/** One line of `get peers`. */
export interface PeerStatus {
  readonly id: NodeId
  readonly connected: boolean
  readonly via: DiscoveredVia
  /** Remote multiaddr of the connection, or the last one known. */
  readonly endpoint: string
  readonly rttMs: number | undefined
  readonly lastError: string
  readonly sinceMs: number
  readonly retryInMs: number | undefined
  /** While connected, as in `peer-up`. */
  readonly path?: LinkPath
  readonly relay?: string
  /** What the last dials tried in vain. While a link is relayed: why there is no direct one. */
  readonly tried?: readonly FailedDial[]
}

export interface FailedDial {
  /** `host:port`, or `relay NAME`. */
  readonly address: string
  readonly error: string
}

/** A relay that this node uses for its links. */
export interface RelayStatus {
  /** The name of a `muster relay`, or the node id of a member. */
  readonly name: string
  readonly kind: 'relay' | 'member'
  readonly state: 'connecting' | 'connected' | 'failed'
  /** Empty unless it has failed. */
  readonly error: string
  readonly rttMs: number | undefined
}

/** How machines in other places reach this node. */
export interface Reach {
  /** Multiaddrs at which another machine has connected to it. */
  readonly proved: readonly string[]
  /** Multiaddrs of `muster.listen.announce`, and those that a router has mapped. */
  readonly configured: readonly string[]
  readonly mapped: readonly string[]
  /** IP addresses that its connections come from, as peers and relays see them. */
  readonly observed: readonly string[]
  readonly relays: readonly RelayStatus[]
}

/** Who may connect, besides peers that prove the current secret. Both lists are sorted. */
export interface AccessList {
  /** Never admitted, whatever they prove. Their links end at once, and they are not dialled. */
  readonly banned: readonly NodeId[]
  /** Nodes of the newest plan. They may fetch chunks, and are also admitted with a previous secret. */
  readonly members: readonly NodeId[]
}

/** Port: exchanges encrypted messages with admitted peers. Delivery is best effort: the core repeats what matters. */
export interface Network {
  readonly self: NodeId
  /** Starts listening and discovery. Events arrive one at a time, in order, never re-entrantly. */
  start(onEvent: (event: NetworkEvent) => void): Promise<void>
  stop(): Promise<void>
  /** Queues a message for a peer, and dials it if it is known but not connected. Never blocks, never throws. */
  send(to: NodeId, message: Message): void
  /** Replaces the set of peers to stay connected to. Each is dialled, with back-off, while it is in the set. */
  keepPeers(peers: readonly PeerAddress[]): void
  /** Closes the connection and refuses the peer for a while. */
  cutOff(peer: NodeId, code: RefusalCode, detail: string): void
  /** Replaces who may join. Called after every new plan, so it is cheap if nothing changes. */
  setDoor(accessList: AccessList): void
  /**
   * The secrets of the network from now on, the current one first (32 bytes each). Links that work go on, except those
   * that prove a previous secret and are not of members.
   */
  setSecrets(secrets: readonly Uint8Array[]): void
  /** Sets how often discovery searches: often while the cluster forms, seldom afterwards. */
  setPace(pace: 'forming' | 'settled'): void
  peers(): readonly PeerStatus[]
  /** Milliseconds until discovery next searches for unknown machines; undefined: no means of discovery is in use. */
  nextCallInMs(): number | undefined
}

/** One change of durable state. Values are plain data; the store encodes them. */
export type Write =
  | { readonly op: 'put'; readonly key: StateKey; readonly value: object }
  /** Appends to the log of certified headers. A header of an earlier generation replaces those from there on. */
  | { readonly op: 'append'; readonly log: 'chain'; readonly value: object }

/** The parts of the durable state of a node. */
export type StateKey =
  | 'boot'
  | 'seen'
  | 'register'
  | 'plan'
  | 'k3s'
  | 'peers'
  | 'leaving'
  | 'orders'
  | 'returned'
  | 'secrets'
  | 'pass'
  | 'barred'
  | 'turn'
  | 'apart'

/** What a store holds when the node starts. Parts that were never written are undefined. */
export interface StoredState {
  readonly values: Readonly<Partial<Record<StateKey, unknown>>>
  readonly chain: readonly unknown[]
}

/** Port: durable state of one node, except its identity key. */
export interface Store {
  /** Reads everything. Throws an ERR_STATE_* error, and never hides damage that lost data. */
  load(): Promise<StoredState>
  /** Makes all writes durable, or none of them, before it resolves. */
  persist(writes: readonly Write[]): Promise<void>
  close(): Promise<void>
}

/** Port: the overlay's network device and its data plane. */
export interface OverlayDevice {
  /** Binds the data plane's socket. The device itself is created by `apply`. */
  start(): Promise<{ readonly port: number; readonly publicKey: string }>
  /** Makes device, addresses, MTU and peers match the intent. Idempotent. */
  apply(intent: OverlayIntent): Promise<void>
  /** The machine's own links changed: the overlay soon checks the MTU that it takes from them. */
  linksChanged(): void
  state(): OverlayState
  /** Stops forwarding packets. The device and its addresses stay. */
  stop(): Promise<void>
}

/** Port: a Kubernetes distribution (k3s today). */
export interface Distribution {
  /** Executes one step. Idempotent: a step that a crash interrupted runs again. */
  run(step: K3sStep): Promise<K3sStepResult>
  /** Observes the machine, the local API and etcd. Does not throw if one of them is not there yet. */
  observe(): Promise<K3sObservation>
  /** Begins the slow work of a first start. Undefined: there is none to do here. */
  preload?(): Promise<Preloading | undefined>
  /** Makes another server the leader of etcd, if this one is: one at these addresses, or else any. Never throws. */
  handOver?(to?: readonly string[]): Promise<void>
  /** A snapshot of this server's etcd, after a linearizable read. Undefined without quorum, or if etcd does not answer. */
  snapshot?(signal: AbortSignal): Promise<EtcdSnapshot | undefined>
  /** Restores a snapshot on trial, in a scratch directory and its own network namespace. Throws if that fails. */
  rehearse?(snapshotPath: string, secrets: K3sSecrets): Promise<void>
  /** The administrator's kubeconfig with this server address; undefined if there is none. */
  kubeconfig(serverUrl: string): Promise<string | undefined>
  /** Undefined: there is no working binary. Empty: it has not said its version yet. */
  version(): Promise<string | undefined>
}

/** What k3s would do at its first start, done ahead of it. */
export interface Preloading {
  /**
   * Ends the work, so that k3s may start, and may be called again. Resolves with the reason if it has failed, which costs only time.
   * @param how.waits whether an import is completed first
   * @param how.flags the names of the plan's flags for servers and agents. Without a plan, no import counts
   */
  finish(how: {
    readonly waits: boolean
    readonly flags: readonly string[] | undefined
  }): Promise<string | undefined>
}

/** A snapshot of etcd, which is read as it is iterated. */
export interface EtcdSnapshot {
  /** It has at least every write up to this revision. */
  readonly revision: number
  /** They end with the SHA-256 of everything before. */
  readonly parts: AsyncIterable<Uint8Array>
}

/** A bucket, and a key that needs only `s3:PutObject`. */
export interface S3Target {
  readonly endpoint: string
  readonly region: string
  readonly bucket: string
  readonly prefix: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** A temporary key has one. */
  readonly sessionToken?: string | undefined
  /** Whether the endpoint's host names the bucket, so that the path does not. */
  readonly hasBucketInHost?: boolean
  /** A URL, or true for the machine's proxy. Default: none. */
  readonly proxy?: string | boolean | undefined
}

/** Port: this node's backups, as far as a restore needs them. Both methods throw a `MusterError`. */
export interface Backups {
  /**
   * Verifies a backup, fetching it from peers if need be, and writes its snapshot (mode 0600).
   * The backup itself is left alone.
   * @param source `key` is the key of the backup, encrypted to this node
   */
  unpack(source: { readonly id: Hash; readonly key: string }, snapshotPath: string): Promise<K3sSecrets>
  /**
   * Seals the database of a stopped server as a pinned backup on this node, and returns its id. The newest plan must have
   * this node, in any role or as removed.
   * @param snapshot with its trailing SHA-256
   */
  sealAside(snapshot: AsyncIterable<Uint8Array>, about: DataOrigin): Promise<Hash>
}

/** A Node object of Kubernetes: what the cluster knows of one machine. */
export interface KubeNode {
  readonly name: string
  /** Another one if the object was deleted and made again. */
  readonly uid: string
  /** `silent`: its kubelet has not been heard for a while. `unready`: it says that it cannot run pods yet. */
  readonly kubelet: 'ready' | 'unready' | 'silent'
  /** Internal addresses. */
  readonly addresses: readonly string[]
  /** Whether it is schedulable: not cordoned. */
  readonly takesPods: boolean
  /** Why muster cordoned it; empty: it did not. */
  readonly drainedFor: DrainReason | ''
  /** It has the labels or annotations that k3s gives to servers. */
  readonly hasServerMarks: boolean
  /** It has the taint of a witness. */
  readonly hasWitnessTaint?: true
  /** muster has tainted it as out of service. */
  readonly isLost?: true
}

/** Why a node is drained: its machine leaves the cluster or restarts, or its server becomes a worker. */
export type DrainReason = 'leaving' | 'restart' | 'demotion'

/** A pod that a drain moves: not one of a DaemonSet, not a static one, and not one that has finished. */
export interface KubePod {
  readonly namespace: string
  readonly name: string
  /** It is terminating. */
  readonly isEnding: boolean
  /** A controller makes another one in its place. */
  readonly isReplaced: boolean
}

/**
 * Port: the Node objects of Kubernetes and their pods. All results are undefined, or false, while no API answers or if it
 * refuses. On a worker, only the methods that begin with this machine's own node work, and `all`.
 */
export interface KubeNodes {
  all(): Promise<readonly KubeNode[] | undefined>
  /** `absent`: there is no such Node. */
  find(name: string): Promise<KubeNode | 'absent' | undefined>
  pods(node: string): Promise<readonly KubePod[] | undefined>
  /** Whether the pod is ready, while its Deployment or StatefulSet has other pods and none of them is. */
  isLastReplica(pod: KubePod): Promise<boolean>
  /** Keeps new pods away, and notes why. */
  cordon(node: string, reason: DrainReason): Promise<boolean>
  /** Uncordons the node, and removes the note. */
  release(node: string): Promise<boolean>
  /** Evicts a pod. Returns why it must stay for now (a disruption budget); empty if it ends or is gone. */
  evict(pod: Pick<KubePod, 'namespace' | 'name'>): Promise<string | undefined>
  /** Removes the labels and annotations of a server. */
  removeServerMarks(node: string): Promise<boolean>
  /** Adds or removes the taint of a witness, and keeps all others. */
  setWitnessTaint(node: string, isTainted: boolean): Promise<boolean>
  /** Taints a node as out of service and deletes its pods immediately, or removes that taint. */
  setLost(node: string, isLost: boolean): Promise<boolean>
  /** Deletes a Node object, but no newer one of the same name. Its pods and the password of its machine go with it. */
  delete(node: KubeNode): Promise<boolean>
}

/** Why a server cannot hold the address of the API. */
export interface ApiAddressBlocker {
  /** CamelCase word for programs. */
  readonly reason: string
  readonly message: string
  readonly hint: string
}

/** Where the address of the API is, as this machine sees it. */
export type ApiAddressPlace =
  /** This machine holds it. */
  | { readonly kind: 'here' }
  /** `neighbours`: addresses of the machine that holds it, if that is on the same link. */
  | { readonly kind: 'elsewhere'; readonly neighbours: readonly string[] }
  /** No API answers there. */
  | { readonly kind: 'nowhere' }

/** Port: one address for the Kubernetes API, which one of the servers holds at a time. */
export interface ApiAddress {
  readonly address: string
  /**
   * Takes part in holding the address, as long as the API of this machine answers. Call it every second: without these
   * calls, the address soon goes to another server. Resolves with what prevents this machine from holding it, or
   * disturbs it.
   * @param servers addresses of the other servers, to tell them from other devices that answer for the address
   */
  takePart(servers?: readonly string[]): Promise<ApiAddressBlocker | undefined>
  /** Gives the address away at once, and takes no part any more. Idempotent. */
  giveAway(): Promise<void>
  find(): Promise<ApiAddressPlace>
}

/**
 * Port: the operating system, as far as a rollout changes it. It prepares releases in the background, and reboots into
 * them when the intent has a lease.
 */
export interface MachineSystem {
  /**
   * Replaces the intent. One without a lease cancels a reboot that has not begun: once a report acknowledges it and
   * names no lease, the machine stays up.
   */
  want(intent: SystemIntent): void
  /** Reports are handed to `onReport` when they change, at least one for each intent. */
  watch(onReport: (report: SystemReport) => void): void
}

/** The target of a rollout. */
export type Releases = Pick<SystemIntent, 'image' | 'config' | 'restart'>

/** How far a machine is with releases: what its disk says, whatever the agent remembers. */
export interface Installed {
  /** `getting`: they are not all on the disk yet, or not checked. */
  readonly state: ReleaseState
  readonly detail: string
}

/** What `prepare` needs from its caller, and reports to it. */
export interface PrepareWork {
  /** Fetches a missing chunk. Rejects if no node has it, or when `signal` aborts. */
  readonly fetch: (chunk: Hash) => Promise<Uint8Array>
  /** From 0 to 1. */
  readonly onProgress: (share: number) => void
  readonly signal: AbortSignal
}

/**
 * Port: what can start on this machine. The slots of a muster machine, or a stand-in for a host of the lab. Everything
 * follows from what is on the disk, so that an interrupted step can simply be done again.
 */
export interface Installations {
  /** What is running, for this node's record, so that the operator sees what a rollout replaces. Optional. */
  running?(): Promise<ShownSystem | undefined>
  /** What the prepared releases need. Left out: a reboot. */
  actionOf?(releases: Releases): Promise<RolloutAction>
  /**
   * The machine's progress with these releases. Whatever is asked for, it reports `trial` from the start of `restart`
   * until the last boot has passed its health check: until then the machine may reboot on its own, and others must not.
   */
  look(releases: Releases): Promise<Installed>
  /**
   * Writes the releases beside what runs, and checks them. They do not start yet. Throws a `MusterError` if this machine
   * cannot have them.
   */
  prepare(releases: Releases, work: PrepareWork): Promise<void>
  /** Begins the trial of the prepared releases, by default with a reboot. Rejects only if nothing has changed. */
  restart(releases: Releases, action?: RolloutAction): Promise<void>
  /** A chunk that this machine has, from the running or a prepared release. */
  readChunk(chunk: Hash): Promise<Uint8Array | undefined>
}

/** Port: chunks of releases, from machine to machine. A chunk is named by the SHA-256 of its bytes. */
export interface ChunkExchange {
  /** Answers members of the cluster that ask for chunks; `read` resolves with undefined for one that is not here. */
  serve(read: (chunk: Hash) => Promise<Uint8Array | undefined>): void
  /**
   * Asks one machine for a chunk, and checks what it sends. `absent`: it does not have it yet. `busy`: it serves as many
   * others as it can. Throws if it does not answer, or with other bytes.
   * @param isRange it names a place in a file instead, and the caller checks the whole file
   */
  fetch(
    from: NodeId,
    chunk: Hash,
    signal: AbortSignal,
    isRange?: boolean,
  ): Promise<Uint8Array | 'absent' | 'busy'>
}

/** A long-running program as the machine's supervisor sees it. */
export interface ServiceState {
  readonly name: string
  /** `starting`: not ready yet. */
  readonly state: 'absent' | 'stopped' | 'starting' | 'running' | 'failed'
  readonly pid: number | undefined
  readonly restarts: number
  /** Its last line of output, or why it ended. */
  readonly detail: string
}

/** What to run, in terms that systemd and a plain supervisor share. */
export interface ServiceUnit {
  readonly name: string
  readonly description: string
  readonly command: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  /** While this path exists, the service never starts, not even for a restart (k3s: the tombstone). */
  readonly unlessExists?: string
  /** It starts only once the machine has a routable address, or has waited for one in vain. */
  readonly waitsForNetwork?: boolean
  /** It does not tell systemd when it is ready, as k3s does. */
  readonly isPlain?: boolean
}

/** Port: runs services: with systemd on a machine, as child processes that outlive the agent in the lab. */
export interface ServiceManager {
  /** Writes the unit and starts it without waiting for readiness; restarts it if the unit changed. */
  start(unit: ServiceUnit): Promise<void>
  stop(name: string): Promise<void>
  state(name: string): Promise<ServiceState>
  /** What its last two runs wrote into the log, the newest last; of long runs the end. Left out: there is no log. */
  runs?(name: string): Promise<readonly string[]>
}

/** The output of a program and how it ended. */
export interface ProgramResult {
  /** 0 is success; 128 + signal number if a signal ended it. */
  readonly exitCode: number
  readonly stdout: string
  readonly stderr: string
}

/** Options for running a program. */
export interface ProgramOptions {
  /** Added to the agent's own environment. */
  readonly environment?: Readonly<Record<string, string>>
  /** Text for its standard input. Secrets belong here, never in the argument list. */
  readonly input?: string
  readonly timeoutMs?: number
  /** Limit for stdout and for stderr each; the rest is dropped. */
  readonly outputBytesMax?: number
  readonly signal?: AbortSignal
}

/** Port: runs a program of the machine with an argument list and waits until it ends. */
export type RunProgram = (argv: readonly string[], options?: ProgramOptions) => Promise<ProgramResult>
