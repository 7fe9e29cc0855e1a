import type { LocateResource, HardwareList, OwnConfigResource } from '../api/machine-resources.ts'
import type { AppDiff, AppItem, AppList } from '../api/app-resources.ts'
import type { AlertList, AlertTest } from '../api/alert-resources.ts'
import type { NetbootResource } from '../api/netboot-resources.ts'
import type {
  AccessResource,
  AddressList,
  BackupItem,
  BackupList,
  BackupReport,
  ConditionList,
  ExplainResource,
  MemberList,
  NetcheckResource,
  PeerList,
  PlanResource,
  RolloutResource,
  SpecResource,
  StatusResource,
  WhyResource,
} from '../api/resources.ts'
import type {
  ControllerList,
  EventList,
  EventQuery,
  OperationList,
  PlanHistory,
  SiteResource,
  VolumeItem,
  VolumeList,
} from '../api/site-resources.ts'
import type {
  OtherStorageList,
  VolumeBackup,
  VolumeBackupList,
  VolumeCheck,
  VolumeCheckRequest,
  VolumeHoldingList,
  VolumeSelection,
} from '../api/volume-resources.ts'
import type { Admission } from '../core/model/access.ts'
import { MusterError, usage } from '../errors/index.ts'
import { agentThrough } from './connect/local-socket.ts'
import type { KeyFile } from './operator.ts'
import { type Connection, Session } from './session.ts'
import type { SpecChange } from './spec-changes.ts'
import { readDestination } from './ssh/destination.ts'
import { RemoteAgent } from './ssh/remote-agent.ts'
import type {
  AdmissionOptions,
  AppChangeOptions,
  AppOptions,
  BackupConfigOptions,
  ChangeResult,
  ClientOptions,
  ConfigPreview,
  DelegateOptions,
  DiscardOptions,
  DrainOptions,
  HealOptions,
  HealResult,
  ImagePreviewOptions,
  ImageRolloutOptions,
  KubeconfigOptions,
  KubeconfigResult,
  LeaveOptions,
  NamedNode,
  RecoverOptions,
  NetbootOptions,
  RecoveryKeySource,
  RecoveryResult,
  RekeyOptions,
  RemoveResult,
  RequestOptions,
  RestartOptions,
  RestoreOptions,
  ResumeOptions,
  RolloutOptions,
  RolloutPreview,
  RolloutResult,
  SigningReview,
  SettingsOptions,
  SpecOptions,
  SpecResult,
  StrategyOptions,
  SupportResult,
  VolumeOptions,
  VolumeResult,
  VoucherOptions,
  WaitOptions,
} from './types.ts'
import type { BootstrapResource } from '../api/resources.ts'

/**
 * Operates a cluster through the agent of one of its nodes. The `muster` command is built on it. It never writes to a terminal
 * and never prompts. Methods reject with `MusterError` or `AgentError`; both have a stable `code`.
 *
 * Each method loads its use case on first use, so that reading the status does not load YAML, schemas or cryptography.
 */
export class MusterClient {
  readonly #options: ClientOptions
  readonly #remote: RemoteAgent | undefined
  readonly #connection: Connection
  #key: Promise<KeyFile> | undefined

  /** Connects on the first call. Throws ERR_USAGE for an invalid `host`. */
  constructor(options: ClientOptions = {}) {
    const { host, socket, onSshOutput = () => undefined } = options
    const destination = host === undefined || options.remote ? undefined : readDestination(host)
    this.#options = options
    const through = destination?.through
    this.#remote =
      destination && !through ? new RemoteAgent(destination, socket ?? '', onSshOutput) : undefined
    this.#connection = {
      socket:
        options.remote ??
        (through && agentThrough(through.directory, through.host)) ??
        this.#remote ??
        socket ??
        '/run/muster/agent.sock',
      destination,
      key: (path) => (path === undefined ? (this.#key ??= this.#loadKey()) : this.#loadKey(path)),
      confirm: (review) => this.#confirm(review),
    }
  }

  // Inspect the cluster

  /** The node's state, its conditions, and what it is waiting for. */
  status(options?: RequestOptions): Promise<StatusResource> {
    return this.#session(options).call('GET /v1/status')
  }

  /** Yields the status after every change, and reconnects if the agent restarts. Leave the loop or abort to stop. */
  async *watchStatus(options?: RequestOptions): AsyncGenerator<StatusResource> {
    const { watchStatus } = await import('./wait.ts')
    yield* watchStatus(this.#session(options))
  }

  /** What blocks the node, and what to do about it. */
  why(options?: RequestOptions): Promise<WhyResource> {
    return this.#session(options).call('GET /v1/why')
  }

  /** The nodes, with their state and role. */
  nodes(options?: RequestOptions): Promise<MemberList> {
    return this.#session(options).call('GET /v1/members')
  }

  /** The node's connections to its peers. */
  peers(options?: RequestOptions): Promise<PeerList> {
    return this.#session(options).call('GET /v1/peers')
  }

  /** What the node's network allows: UDP, the kind of NAT, public addresses, port mapping, relays. */
  netcheck(options?: RequestOptions): Promise<NetcheckResource> {
    return this.#session(options).call('GET /v1/netcheck')
  }

  /** The node's conditions. */
  conditions(options?: RequestOptions): Promise<ConditionList> {
    return this.#session(options).call('GET /v1/conditions')
  }

  /** The machine of every node: its hardware, and the rules that match it. */
  machines(options?: RequestOptions): Promise<HardwareList> {
    return this.#session(options).call('GET /v1/machines')
  }

  /** This node's configuration files besides the site's. They may contain secrets. */
  ownConfig(options?: RequestOptions): Promise<OwnConfigResource> {
    return this.#session(options).call('GET /v1/own-config')
  }

  /** Makes this node's machine beep and blink for up to 255 seconds. 0 ends that. */
  locate(seconds: number, options?: RequestOptions): Promise<LocateResource> {
    return this.#session(options).call('POST /v1/locate', { seconds })
  }

  /** The overlay addresses and their nodes. */
  addresses(options?: RequestOptions): Promise<AddressList> {
    return this.#session(options).call('GET /v1/addresses')
  }

  /** The loops of the agent, and whether they work. */
  controllers(options?: RequestOptions): Promise<ControllerList> {
    return this.#session(options).call('GET /v1/controllers')
  }

  /** The reboots, changes of applications and moves of volumes that are under way. */
  operations(options?: RequestOptions): Promise<OperationList> {
    return this.#session(options).call('GET /v1/operations')
  }

  /** The local volumes and their nodes. */
  volumes(options?: RequestOptions): Promise<VolumeList> {
    return this.#session(options).call('GET /v1/volumes')
  }

  /** The latest certified plan. Rejects with ERR_NOT_READY if there is none yet. */
  plan(options?: RequestOptions): Promise<PlanResource> {
    return this.#session(options).call('GET /v1/plan')
  }

  /** Why a node has its role and addresses. */
  explain(node: string, options?: RequestOptions): Promise<ExplainResource> {
    return this.#session(options).call('GET /v1/explain', { node })
  }

  /** Waits for a goal of `muster wait`, such as `ready`, `plan=4` or `OverlayReady`. Also waits for the agent to start. */
  async wait(goal: string, options: WaitOptions = {}): Promise<StatusResource> {
    const { waitFor } = await import('./wait.ts')
    return waitFor(this.#session(options), goal, options)
  }

  /** The admin kubeconfig. The node must be a server. */
  async kubeconfig(options: KubeconfigOptions = {}): Promise<KubeconfigResult> {
    const { readKubeconfig } = await import('./kubeconfig.ts')
    return readKubeconfig(this.#session(options), options)
  }

  // Observe the whole site

  /** Every node with its conditions, load and paths, as the client's node sees them. */
  async site(options?: RequestOptions): Promise<SiteResource> {
    return this.#session(options).call('GET /v1/site')
  }

  /** Yields the site after every change. After a lost connection, it reports `unreachable` and reconnects. */
  async *watchSite(options?: RequestOptions): AsyncGenerator<SiteResource> {
    const { watchSite } = await import('./site.ts')
    yield* watchSite(this.#session(options))
  }

  /** The events of all nodes, oldest first. */
  async events(query: EventQuery = {}, options?: RequestOptions): Promise<EventList> {
    return this.#session(options).call('GET /v1/events', query)
  }

  /** Yields the events so far, then each new batch; none twice, also across reconnects. Late ones have an earlier `time`. */
  async *watchEvents(query: EventQuery = {}, options?: RequestOptions): AsyncGenerator<EventList> {
    const { watchEvents } = await import('./site.ts')
    yield* watchEvents(this.#session(options), query)
  }

  /** The latest plans, and how each differs from the one before. */
  async plans(options?: RequestOptions): Promise<PlanHistory> {
    return this.#session(options).call('GET /v1/plans')
  }

  /** Writes the status, events, logs, plans and configuration of all nodes to a `.tar.gz` file, without secrets. */
  async saveSupport(path: string, options?: RequestOptions): Promise<SupportResult> {
    const { saveSupport } = await import('./support.ts')
    return saveSupport(this.#session(options), path)
  }

  // Control access

  /** The admission policy, operator keys, pending nodes (`guests`), bans and vouchers. */
  access(options?: RequestOptions): Promise<AccessResource> {
    return this.#session(options).call('GET /v1/access')
  }

  /** Admits pending nodes by fingerprint or id. Hostnames need `confirm`. Throws ERR_PENDING for one that is not connected. */
  async admit(nodes: readonly string[], options?: RequestOptions): Promise<readonly NamedNode[]> {
    const { admit } = await import('./access.ts')
    return admit(this.#session(options), nodes)
  }

  /** Bans nodes permanently, and rotates the token; with `force`, even without quorum. Needs `confirm` for their addresses. */
  async ban(
    nodes: readonly string[],
    options: RequestOptions & { readonly force?: boolean } = {},
  ): Promise<ChangeResult & { readonly token: string }> {
    const { ban } = await import('./access.ts')
    return ban(this.#session(options), nodes, options.force ?? false)
  }

  /** Unblocks the addresses of banned nodes. Names and addresses need `confirm`; ids do not. */
  async unblock(nodes: readonly string[], options?: RequestOptions): Promise<ChangeResult> {
    const { unblock } = await import('./access.ts')
    return unblock(this.#session(options), nodes)
  }

  /** Sets the admission policy. `approve` and `voucher` also admit the current nodes, which needs `confirm`. */
  async setAdmission(admission: Admission, options?: AdmissionOptions): Promise<ChangeResult> {
    const { setAdmission } = await import('./access.ts')
    return setAdmission(this.#session(options), admission, options?.takesOver)
  }

  /** Signs a permission for up to N machines to join, and returns its text. */
  async createVoucher(options: VoucherOptions): Promise<string> {
    const { createVoucher } = await import('./access.ts')
    return createVoucher(this.#session(options), options)
  }

  /** The current network token. It is a secret. */
  async token(options?: RequestOptions): Promise<string> {
    return (await this.#session(options).call('GET /v1/token')).token
  }

  /** Replaces the network secret, and returns the new token. */
  async rotateToken(options?: RequestOptions): Promise<ChangeResult & { readonly token: string }> {
    const { rotateToken } = await import('./access.ts')
    return rotateToken(this.#session(options))
  }

  /** Adds an operator key, given as a public key or as the path of a key file. */
  async addOperatorKey(
    key: string,
    options?: RequestOptions,
  ): Promise<ChangeResult & { readonly operators: readonly string[] }> {
    const { addOperatorKey } = await import('./access.ts')
    return addOperatorKey(this.#session(options), key)
  }

  /** Removes an operator key, given as for `addOperatorKey` or by a prefix. Another key must sign. */
  async removeOperatorKey(
    key: string,
    options?: RequestOptions,
  ): Promise<ChangeResult & { readonly operators: readonly string[] }> {
    const { removeOperatorKey } = await import('./access.ts')
    return removeOperatorKey(this.#session(options), key)
  }

  // Change the nodes

  /** Drains the node, removes it from the cluster, and waits until it has left. An abort does not cancel the request. */
  async leave(options: LeaveOptions = {}): Promise<void> {
    const { leave } = await import('./leave.ts')
    return leave(this.#session(options), options)
  }

  /** Cancels `leave`: the node stays, or rejoins. Returns the agent's message. */
  async cancelLeave(options?: RequestOptions): Promise<string> {
    return (await this.#session(options).call('POST /v1/leave', { cancel: true })).message
  }

  /** Drains the node before a reboot. If no reboot follows, it is uncordoned after two minutes. */
  async drain(options: DrainOptions = {}): Promise<void> {
    const { drain } = await import('./leave.ts')
    return drain(this.#session(options), options)
  }

  /** Cancels `drain`, and uncordons the node. */
  async cancelDrain(options?: RequestOptions): Promise<void> {
    await this.#session(options).call('POST /v1/drain', { cancel: true, drainMs: 0 })
  }

  /** Removes a dead node, and waits for that if `timeoutMs` is given. A name needs `confirm`; an id does not. */
  async remove(node: string, options: WaitOptions = {}): Promise<RemoveResult> {
    const { remove } = await import('./nodes.ts')
    return remove(this.#session(options), node, options)
  }

  /** Releases the node from quarantine, which needs `confirm`. Returns the agent's message. */
  async keepIdentity(options?: RequestOptions): Promise<string> {
    const { keepIdentity } = await import('./nodes.ts')
    return keepIdentity(this.#session(options))
  }

  /** Lets this node bootstrap a cluster, although it was installed only to join one. */
  async allowBootstrap(options?: RequestOptions): Promise<BootstrapResource> {
    return this.#session(options).call('POST /v1/bootstrap')
  }

  /** Bootstraps the cluster without these nodes. Names need `confirm`; ids do not. Returns the agent's message. */
  async bootstrapWithout(nodes: readonly string[], options?: RequestOptions): Promise<string> {
    const { bootstrapWithout } = await import('./nodes.ts')
    return bootstrapWithout(this.#session(options), nodes)
  }

  // Change the cluster-wide settings

  /** The cluster-wide settings. */
  spec(options?: RequestOptions): Promise<SpecResource> {
    return this.#session(options).call('GET /v1/spec')
  }

  /** Changes single keys, for example `['controlPlane=5']`. Retries if a concurrent change wins. */
  async setSpec(settings: readonly string[], options: SpecOptions = {}): Promise<SpecResult> {
    const { setSpec } = await import('./spec.ts')
    return setSpec(this.#session(options), settings, options)
  }

  /** Replaces the spec with a YAML or JSON text. `path` names the text in errors. */
  async applySpec(text: string, options: SpecOptions & { readonly path?: string } = {}): Promise<SpecResult> {
    const { applySpec } = await import('./spec.ts')
    return applySpec(this.#session(options), text, options.path ?? 'the spec', options)
  }

  /** How a YAML or JSON text differs from the spec. */
  async diffSpec(
    text: string,
    options: RequestOptions & { readonly path?: string } = {},
  ): Promise<readonly SpecChange[]> {
    const { diffSpec } = await import('./spec.ts')
    return diffSpec(this.#session(options), text, options.path ?? 'the spec')
  }

  // Roll out images and configurations

  /** Rolls out an image (a directory, a tar archive or `oci:…`), or one per architecture, and waits. Another call resumes the wait. */
  async rollOutImage(
    source: string | readonly string[],
    options: ImageRolloutOptions = {},
  ): Promise<RolloutResult> {
    const { rollOutImage } = await import('./rollout/image.ts')
    return rollOutImage(this.#session(options), source, options)
  }

  /** Checks an image as `rollOutImage` does, and changes nothing. Needs no key. */
  async previewImage(
    source: string | readonly string[],
    options: ImagePreviewOptions = {},
  ): Promise<RolloutPreview> {
    const { previewImage } = await import('./rollout/image.ts')
    return previewImage(this.#session(options), source, options)
  }

  /** The text of the configuration file that all nodes share. It contains secrets. */
  async siteConfig(options?: RequestOptions): Promise<string> {
    const { readSiteConfig } = await import('./rollout/config.ts')
    return readSiteConfig(this.#session(options))
  }

  /** Validates the text of a shared configuration file, applies its cluster settings, rolls it out, and waits for the end. */
  async applyConfig(text: string, options: RolloutOptions & SettingsOptions = {}): Promise<RolloutResult> {
    const { applyConfig } = await import('./rollout/config.ts')
    return applyConfig(this.#session(options), text, options)
  }

  /** Checks a configuration as `applyConfig` does, and changes nothing. Needs no key. */
  async previewConfig(text: string, options: StrategyOptions & SettingsOptions = {}): Promise<ConfigPreview> {
    const { previewConfig } = await import('./rollout/config.ts')
    return previewConfig(this.#session(options), text, options)
  }

  /** Signs what `applyConfig` would, and returns it as the YAML of an encrypted Secret for Git. Changes nothing. */
  async exportConfig(text: string, options: StrategyOptions & SettingsOptions = {}): Promise<string> {
    const { exportConfig } = await import('./rollout/config.ts')
    return exportConfig(this.#session(options), text, options)
  }

  /** Lets the Rollout object in Kubernetes choose among the signed images of `oci:REGISTRY/REPOSITORY`. */
  async delegateRollout(repository?: string, options: DelegateOptions = {}): Promise<RolloutResource> {
    const { delegateRollout } = await import('./rollout/delegate.ts')
    return delegateRollout(this.#session(options), repository, options)
  }

  /** Reboots the nodes one after another, and waits. While that is unfinished, another call resumes the wait. */
  async restartNodes(options: RestartOptions = {}): Promise<RolloutResult> {
    const { restartNodes } = await import('./rollout/restart.ts')
    return restartNodes(this.#session(options), options)
  }

  /** The current rollout, and the progress of every node. */
  async rolloutStatus(options?: RequestOptions): Promise<RolloutResource> {
    const { readRollout } = await import('./rollout/follow.ts')
    return readRollout(this.#session(options))
  }

  /** Waits for the end of the current rollout, also across a reboot of the node. */
  async followRollout(options: WaitOptions = {}): Promise<RolloutResult> {
    const { followRollout } = await import('./rollout/follow.ts')
    return followRollout(this.#session(options), options)
  }

  /** Pauses the rollout. A node that is already rebooting finishes its upgrade. */
  async pauseRollout(options?: RequestOptions): Promise<RolloutResource> {
    const { pauseRollout } = await import('./rollout/requests.ts')
    return pauseRollout(this.#session(options))
  }

  /** Resumes a paused or halted rollout. Strategy settings that are not given keep their values. */
  async resumeRollout(options: ResumeOptions = {}): Promise<RolloutResource> {
    const { resumeRollout } = await import('./rollout/requests.ts')
    return resumeRollout(this.#session(options), options)
  }

  /** Aborts the rollout. Every node keeps what it runs. */
  async abortRollout(options?: RequestOptions): Promise<RolloutResource> {
    const { abortRollout } = await import('./rollout/requests.ts')
    return abortRollout(this.#session(options))
  }

  // Back up the cluster

  /** The backups of the node and of all nodes that it can reach, the newest first. It needs no quorum. */
  async backups(options?: RequestOptions): Promise<BackupList> {
    const { listBackups } = await import('./backups.ts')
    return listBackups(this.#session(options))
  }

  /** Has a server take a backup now, which stays on the nodes. */
  async takeBackup(options?: RequestOptions): Promise<BackupItem> {
    const { takeBackup } = await import('./backups.ts')
    return takeBackup(this.#session(options))
  }

  /** Writes a new backup to a file, or the one whose id begins with `id`. An existing file is replaced. */
  async saveBackup(
    path: string,
    options: RequestOptions & { readonly id?: string | undefined } = {},
  ): Promise<BackupItem> {
    const { saveBackup } = await import('./backups.ts')
    return saveBackup(this.#session(options), path, options.id)
  }

  /** Updates the backups of all volumes in the directory `volumes` beside a backup file. `existing`: takes no new ones first. */
  async saveVolumeBackups(
    path: string,
    options: RequestOptions & { readonly existing?: boolean | undefined } = {},
  ): Promise<readonly VolumeBackup[]> {
    const { fetchVolumes } = await import('./volume-copies.ts')
    return fetchVolumes(this.#session(options), path, options.existing !== true)
  }

  /** Decrypts a backup file with the operator key and verifies it. It needs no agent. */
  async verifyBackup(path: string, options?: RequestOptions): Promise<BackupReport> {
    const { verifyBackup } = await import('./backups.ts')
    return verifyBackup(this.#session(options), path)
  }

  /** The site's configuration in a backup file, with a token for a new cluster of `machines`, or of as many as before. It needs no agent. */
  async backupConfig(path: string, options?: BackupConfigOptions): Promise<string> {
    const { backupConfig } = await import('./recovery/site-file.ts')
    return backupConfig(this.#session(options), path, options?.machines, options?.backupKey)
  }

  /** The operator key as an identity for the `age` tool. It is a secret, and needs no agent. */
  async backupIdentity(options?: RequestOptions): Promise<string> {
    const { backupIdentity } = await import('./backups.ts')
    return backupIdentity(this.#session(options))
  }

  /** The secret that unlocks a node's encrypted disk, opened with the operator key. The node may be down. */
  async recoveryKey(source: RecoveryKeySource, options?: RequestOptions): Promise<string> {
    const { recoveryKey } = await import('./recovery-key.ts')
    return recoveryKey(this.#session(options), source)
  }

  // Save and move volumes

  /** The backups of one claim, or of all, the newest first. */
  async volumeBackups(claim?: string, options?: RequestOptions): Promise<VolumeBackupList> {
    const { listVolumeBackups } = await import('./volume-data.ts')
    return listVolumeBackups(this.#session(options), claim)
  }

  /** Backs up volumes now, and waits for the copies. */
  async backUpVolumes(which: VolumeSelection, options?: RequestOptions): Promise<readonly VolumeBackup[]> {
    const { backUpVolumes } = await import('./volume-data.ts')
    return backUpVolumes(this.#session(options), which)
  }

  /** Reads the off-site copies of volumes, and repairs them. Rejects unless all are intact then. */
  async verifyVolumes(which: VolumeCheckRequest, options?: RequestOptions): Promise<readonly VolumeCheck[]> {
    const { verifyVolumes } = await import('./volume-data.ts')
    return verifyVolumes(this.#session(options), which)
  }

  /** Where else pods can keep data, which muster does not save. On a worker, it rejects with ERR_NOT_READY. */
  otherStorage(options?: RequestOptions): Promise<OtherStorageList> {
    return this.#session(options).call('GET /v1/volumes/others')
  }

  /** The data of volumes on this node's disk, and whether other nodes have it. */
  volumeHoldings(options?: RequestOptions): Promise<VolumeHoldingList> {
    return this.#session(options).call('GET /v1/volumes/holdings')
  }

  /** Moves volumes and their pods to another node. From a dead one, it needs `confirm`. */
  async moveVolumes(claims: readonly string[], options: VolumeOptions = {}): Promise<VolumeResult> {
    const { changeVolumes, withErrands } = await import('./volume-data.ts')
    const session = this.#session(options)
    return withErrands(session, () => changeVolumes(session, 'move', claims, options))
  }

  /** Restores volumes from their backups, and sets aside what that replaces. Needs `confirm`. */
  async restoreVolumes(claims: readonly string[], options: VolumeOptions = {}): Promise<VolumeResult> {
    const { changeVolumes, withErrands } = await import('./volume-data.ts')
    const session = this.#session(options)
    return withErrands(session, () => changeVolumes(session, 'restore', claims, options))
  }

  /** Restores a backup into a new directory on this computer, which needs restic. */
  async saveVolume(claim: string, path: string, options: VolumeOptions = {}): Promise<VolumeBackup> {
    const { saveVolume, withErrands } = await import('./volume-data.ts')
    const session = this.#session(options)
    return withErrands(session, () => saveVolume(session, claim, path, options))
  }

  /** Deletes the data of a claim that is set aside. Needs `confirm`, and `acceptLoss` unless what replaced it is protected. */
  async discardVolume(claim: string, options: DiscardOptions = {}): Promise<readonly VolumeItem[]> {
    const { discardVolume } = await import('./volume-data.ts')
    return discardVolume(this.#session(options), claim, options.node, options.acceptLoss)
  }

  // Alerts

  /** The site's alerts, and whether they were delivered. Throws ERR_ALERTS_OFF. */
  async alerts(options?: RequestOptions): Promise<AlertList> {
    const { listAlerts } = await import('./alerts.ts')
    return listAlerts(this.#session(options))
  }

  /** Has the node send a test alert and a heartbeat. Throws ERR_ALERTS_OFF. */
  async testAlerts(options?: RequestOptions): Promise<AlertTest> {
    const { testAlerts } = await import('./alerts.ts')
    return testAlerts(this.#session(options))
  }

  // Network boot

  /** This node's window for network boot, and the machines that have asked. */
  async netboot(options?: RequestOptions): Promise<NetbootResource> {
    const { netbootStatus } = await import('./netboot.ts')
    return netbootStatus(this.#session(options))
  }

  /** Lets this node install new machines on its network. If the cluster admits by voucher, signs one for them too. */
  async openNetboot(window: NetbootOptions, options?: RequestOptions): Promise<NetbootResource> {
    const { openNetboot } = await import('./netboot.ts')
    return openNetboot(this.#session(options), window)
  }

  /** Closes that window. It needs no key. */
  async closeNetboot(options?: RequestOptions): Promise<NetbootResource> {
    await this.netboot(options)
    return this.#session(options).call('POST /v1/netboot/close')
  }

  // Recover from disasters. Each method needs `confirm`, and waits until the Kubernetes API is ready.

  /** Replaces the cluster's Kubernetes objects with those of a backup file. Calling it again resumes the wait. */
  async restore(path: string, options: RestoreOptions = {}): Promise<RecoveryResult> {
    const { restore } = await import('./recovery/epoch.ts')
    return restore(this.#session(options), path, options)
  }

  /** Brings the cluster back from the newest data that the survivors have. Calling it again resumes the wait. */
  async recover(options: RecoverOptions = {}): Promise<RecoveryResult> {
    const { recover } = await import('./recovery/epoch.ts')
    return recover(this.#session(options), options)
  }

  /** Replaces the keys of Kubernetes after `ban`, or after `removeOperatorKey` and `rotateToken`. All pods restart. */
  async replaceExposedKeys(options: WaitOptions = {}): Promise<boolean> {
    const { replaceExposedKeys } = await import('./recovery/epoch.ts')
    return replaceExposedKeys(this.#session(options), options)
  }

  /** Replaces k3s' CAs, passwords and keys, and the network token, which it returns. */
  async rekey(options: RekeyOptions = {}): Promise<RecoveryResult & { readonly token: string }> {
    const { rekey } = await import('./recovery/epoch.ts')
    return rekey(this.#session(options), options)
  }

  /** Has the nodes of another cluster or epoch put their data aside and join this one. */
  async heal(options: HealOptions): Promise<HealResult> {
    const { heal } = await import('./recovery/heal.ts')
    return heal(this.#session(options), options)
  }

  // Run applications

  /** The applications, with their wanted and running versions. */
  async apps(options?: RequestOptions): Promise<AppList> {
    const { listApps } = await import('./apps/requests.ts')
    return listApps(this.#session(options))
  }

  /** Applies a release from a file or `oci:…`. Rejects with ERR_APP_FAILED if it does not become healthy. */
  async applyApp(source: string, options: AppOptions = {}): Promise<AppItem> {
    const { applyApp } = await import('./apps/requests.ts')
    return applyApp(this.#session(options), source, options)
  }

  /** What applying a release would change. */
  async diffApp(source: string, options: AppOptions = {}): Promise<AppDiff> {
    const { diffApp } = await import('./apps/requests.ts')
    return diffApp(this.#session(options), source, options)
  }

  /** Goes back to the previous release and values. */
  async rollBackApp(name: string, options: AppChangeOptions = {}): Promise<AppItem> {
    const { rollBackApp } = await import('./apps/requests.ts')
    return rollBackApp(this.#session(options), name, options)
  }

  /** Has the site take no more releases of these keys (in hex) from a channel or a stick. Returns the applications that did. */
  async endDelegations(releaseKeys: readonly string[], options?: RequestOptions): Promise<readonly string[]> {
    const { endDelegations } = await import('./apps/requests.ts')
    return endDelegations(this.#session(options), releaseKeys)
  }

  /** Uninstalls an application, and keeps its volumes. */
  async removeApp(name: string, options: AppChangeOptions = {}): Promise<AppItem> {
    const { removeApp } = await import('./apps/requests.ts')
    return removeApp(this.#session(options), name, options)
  }

  // Disconnect

  /** Closes the SSH connection of a remote client, which otherwise keeps the process alive. `await using` also does this. */
  async close(): Promise<void> {
    await this.#remote?.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #session(options: RequestOptions | undefined): Session {
    return new Session(this.#connection, options)
  }

  async #loadKey(key = this.#options.key): Promise<KeyFile> {
    const { passphrase } = this.#options
    if (key === undefined) throw usage('this request must be signed: give the client an operator `key`')
    const path = typeof key === 'string' ? key : key()
    const [{ KeyFile }, { reviewSettings }] = await Promise.all([
      import('./operator.ts'),
      import('./review.ts'),
    ])
    const readPassphrase = async (): Promise<string> => {
      if (passphrase === undefined)
        throw new MusterError('ERR_PASSPHRASE', { path, detail: 'none was given' })
      return typeof passphrase === 'string' ? passphrase : passphrase(path)
    }
    return new KeyFile(path, readPassphrase, (...request) => reviewSettings(this.#connection, ...request))
  }

  async #confirm(review: SigningReview): Promise<void> {
    if ((await this.#options.confirm?.(review)) !== true) throw new MusterError('ERR_NOT_CONFIRMED')
  }
}
