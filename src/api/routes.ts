import type { LocateRequest, LocateResource, HardwareList, OwnConfigResource } from './machine-resources.ts'
import type { AlertList, AlertTest } from './alert-resources.ts'
import type { AppDiff, AppList, AppRequestBody, AppUpload } from './app-resources.ts'
import type { NetbootRequest, NetbootResource } from './netboot-resources.ts'
import type {
  AccessResource,
  AddressList,
  BackupData,
  BackupEvent,
  BackupList,
  BackupQuery,
  BackupReceipt,
  BackupUpload,
  ChunkUpload,
  ConditionList,
  DrainRequest,
  DrainResource,
  ExplainQuery,
  ExplainResource,
  HealthResource,
  IdentityResource,
  ImageKeysResource,
  KubeconfigResource,
  LeaveRequest,
  MemberList,
  NetcheckResource,
  PeerList,
  PlanResource,
  ReceiptResource,
  RecoveryResource,
  RegistryImageQuery,
  RegistryImageResource,
  ReleaseEvent,
  ReleasesRequest,
  Resource,
  RolloutResource,
  SignedRequestBody,
  BootstrapResource,
  SignedRequestResource,
  SiteConfigResource,
  SpecResource,
  StartRequest,
  StatusResource,
  TokenResource,
  WhyResource,
} from './resources.ts'
import type {
  ControllerList,
  EventList,
  EventQuery,
  OperationList,
  PlanHistory,
  RecoveryKeyQuery,
  RecoveryKeyResource,
  SiteResource,
  SupportQuery,
  SupportResource,
  VolumeList,
} from './site-resources.ts'
import type {
  ComputerVisit,
  ErrandResult,
  OtherStorageList,
  OutdatedVolumes,
  SignedVolumeCommand,
  VolumeBackup,
  VolumeBackupList,
  VolumeCheck,
  VolumeCheckRequest,
  VolumeEvent,
  VolumeExport,
  VolumeFileUpload,
  VolumeHoldingList,
  VolumeImport,
  VolumeImportResource,
  VolumeIntent,
  VolumeProposal,
  VolumeQuery,
  VolumeReceipt,
  VolumeSearch,
  VolumeSelection,
} from './volume-resources.ts'

/** A route that responds with one JSON value. */
interface Call<Response, Request = undefined> {
  readonly request: Request
  readonly response: Response
  readonly isStream: false
}

/** A route that responds with one JSON value per line, until it is done or the caller hangs up. */
interface Stream<Line, Request = undefined> {
  readonly request: Request
  readonly response: Line
  readonly isStream: true
}

/**
 * Every route of the agent's API. The server's handlers and the client's calls are typed by this table, and docs/reference/api.md is
 * generated from it. The request of a GET is its query; that of a POST is its JSON body.
 */
export interface Routes {
  /** Succeeds while the agent runs. */
  'GET /livez': Call<HealthResource>
  /** Succeeds if this node is ready; otherwise responds with 503 and what it is waiting for. */
  'GET /readyz': Call<HealthResource>
  /** This node's state, its conditions, and what it is waiting for. */
  'GET /v1/status': Call<StatusResource>
  /** The status now, and again after every change. */
  'GET /v1/watch': Stream<StatusResource>
  /** Every node of the site with its report, as this node sees it. It waits a few seconds for the reports. */
  'GET /v1/site': Call<SiteResource>
  /** The site now, after every change, and at least every 10 s. */
  'GET /v1/site/watch': Stream<SiteResource>
  /** The events of all nodes, oldest first. */
  'GET /v1/events': Call<EventList, EventQuery>
  /** The same, then a list of the new events after every change, and at least every 10 s. */
  'GET /v1/events/watch': Stream<EventList, EventQuery>
  /** The latest plans, and how each differs from the one before. */
  'GET /v1/plans': Call<PlanHistory>
  /** The status, configuration and logs of any node of the site, without secrets. */
  'GET /v1/support': Call<SupportResource, SupportQuery>
  /** What blocks this node, and what to do about it. */
  'GET /v1/why': Call<WhyResource>
  /** The nodes that this node knows, with their state and role. */
  'GET /v1/members': Call<MemberList>
  /** The machine of every node: its hardware, and the rules that match it. It waits a few seconds for them. */
  'GET /v1/machines': Call<HardwareList>
  /** This node's own configuration files. They may contain secrets. */
  'GET /v1/own-config': Call<OwnConfigResource>
  /** Makes this machine beep and blink. */
  'POST /v1/locate': Call<LocateResource, LocateRequest>
  /** This node's connections to its peers. */
  'GET /v1/peers': Call<PeerList>
  /** What this machine's network allows. It asks the router, which takes about 3 seconds. */
  'GET /v1/netcheck': Call<NetcheckResource>
  /** This node's conditions. */
  'GET /v1/conditions': Call<ConditionList>
  /** The loops of this node's agent, and whether they work. */
  'GET /v1/controllers': Call<ControllerList>
  /** The reboots, changes of applications and moves of volumes that are under way. */
  'GET /v1/operations': Call<OperationList>
  /** The overlay addresses and their nodes. */
  'GET /v1/addresses': Call<AddressList>
  /** The local volumes and their nodes. It needs no quorum. */
  'GET /v1/volumes': Call<VolumeList>
  /** The backups of volumes on all reachable nodes. */
  'GET /v1/volumes/backups': Call<VolumeBackupList>
  /** Backs up volumes now, and waits for the copies. */
  'POST /v1/volumes/backups': Stream<VolumeEvent<readonly VolumeBackup[]>, VolumeSelection>
  /** Where else pods can keep data. Only a server can tell. */
  'GET /v1/volumes/others': Call<OtherStorageList>
  /** The data of volumes on this node's disk, and whether other nodes have it. */
  'GET /v1/volumes/holdings': Call<VolumeHoldingList>
  /** Reads the off-site copies of volumes, and repairs them. */
  'POST /v1/volumes/verify': Stream<VolumeEvent<readonly VolumeCheck[]>, VolumeCheckRequest>
  /** The directories whose volumes have later data, on a node or off-site. It changes nothing, and needs no quorum. */
  'POST /v1/volumes/outdated': Stream<VolumeEvent<OutdatedVolumes>, VolumeSearch>
  /** How a move or a restore would go. It changes nothing. */
  'POST /v1/volumes/proposal': Stream<VolumeEvent<VolumeProposal>, VolumeIntent>
  /** Starts or cancels one, sets outdated data aside, or deletes data that is set aside. */
  'POST /v1/volumes/command': Stream<VolumeEvent, SignedVolumeCommand>
  /** Follows a move or a restore to its end. */
  'GET /v1/volumes/operation': Stream<VolumeEvent, VolumeQuery>
  /** The encrypted files of a restic repository. */
  'GET /v1/volumes/download': Stream<VolumeEvent, VolumeQuery>
  /** The files of a repository that the caller lacks for a complete copy, `catalog.json` last. The result names all. */
  'POST /v1/volumes/export': Stream<VolumeEvent<readonly string[]>, VolumeExport>
  /** Lets such a copy count as one on another machine. */
  'POST /v1/volumes/receipt': Call<ReceiptResource, VolumeReceipt>
  /** Begins or ends the upload of a repository, for a restore. */
  'POST /v1/volumes/import': Call<VolumeImportResource, VolumeImport>
  /** Uploads a file that the node has asked for. The id and the name are the query; the body is the raw file. */
  'POST /v1/volumes/import/file': Call<Resource<'ImportedFile'>, VolumeFileUpload>
  /** Sends errands until the client hangs up. The first line shows that it has begun. */
  'POST /v1/volumes/visit': Stream<VolumeEvent, ComputerVisit>
  /** Answers an errand. The ticket and the outcome are the query. */
  'POST /v1/volumes/errand': Call<Resource<'ErrandReceipt'>, ErrandResult>
  /** The latest certified plan. 404 if there is none yet. */
  'GET /v1/plan': Call<PlanResource>
  /** Why a node has its role and addresses. 404 if there is no plan yet. */
  'GET /v1/explain': Call<ExplainResource, ExplainQuery>
  /** The cluster-wide settings. */
  'GET /v1/spec': Call<SpecResource>
  /** The admission policy, operator keys, pending nodes, bans and vouchers. */
  'GET /v1/access': Call<AccessResource>
  /** The current rollout, and the progress of every node. */
  'GET /v1/rollout': Call<RolloutResource>
  /** The configuration file that all nodes share. It contains secrets. */
  'GET /v1/site-config': Call<SiteConfigResource>
  /** The public keys that this node trusts to sign images. */
  'GET /v1/image-keys': Call<ImageKeysResource>
  /** Looks an image up in a registry with this node's registries.yaml, and verifies its signature. */
  'GET /v1/registry-image': Call<RegistryImageResource, RegistryImageQuery>
  /** The current network token. It is a secret. */
  'GET /v1/token': Call<TokenResource>
  /** The state of the cluster and its nodes after a disaster. 404 if there is no plan yet. */
  'GET /v1/recovery': Call<RecoveryResource>
  /** The sealed recovery key of any node of the site, also of one that is down. */
  'GET /v1/recovery-key': Call<RecoveryKeyResource, RecoveryKeyQuery>
  /** This node's identity, and whether it is quarantined. */
  'GET /v1/identity': Call<IdentityResource>
  /** The admin kubeconfig. Only servers have one; 404 until k3s has written it. */
  'GET /v1/kubeconfig': Call<KubeconfigResource>
  /** Submits a request that an operator key has signed. 409 if it is refused. */
  'POST /v1/order': Call<SignedRequestResource, SignedRequestBody>
  /** Makes this node leave the cluster, or cancels that. 409 if it cannot leave. */
  'POST /v1/leave': Call<SignedRequestResource, LeaveRequest>
  /** Drains this node before a reboot, or cancels that. */
  'POST /v1/drain': Call<DrainResource, DrainRequest>
  /** Whether this node may bootstrap a cluster. */
  'GET /v1/bootstrap': Call<BootstrapResource>
  /** Lets this node bootstrap a cluster, although it was installed only to join one. */
  'POST /v1/bootstrap': Call<BootstrapResource>
  /** Bootstraps the cluster without some nodes. Only for a token without an operator key. */
  'POST /v1/start': Call<SignedRequestResource, StartRequest>
  /** Releases this node from quarantine. Only for a token without an operator key. */
  'POST /v1/identity/keep': Call<SignedRequestResource>
  /** The site's alerts, and whether they were delivered. */
  'GET /v1/alerts': Call<AlertList>
  /** Sends a test alert and a heartbeat from this node. */
  'POST /v1/alerts/test': Call<AlertTest>
  /** This node's window for network boot, and the machines that have asked. */
  'GET /v1/netboot': Call<NetbootResource>
  /** Lets this node boot new machines over the network. It replaces an open window. */
  'POST /v1/netboot/open': Call<NetbootResource, NetbootRequest>
  /** Closes that window. */
  'POST /v1/netboot/close': Call<NetbootResource>
  /** The backups of this node and of all nodes that it is connected to, the newest first. */
  'GET /v1/backups': Call<BackupList>
  /** The encrypted file of a backup. The node fetches it from its peers if need be. */
  'GET /v1/backups/download': Stream<BackupData, BackupQuery>
  /** Has a server take a backup now. */
  'POST /v1/backups': Stream<BackupEvent>
  /** Lets a saved backup count as a copy on another machine. */
  'POST /v1/backups/receipt': Call<ReceiptResource, BackupReceipt>
  /** Stores a backup file on this node for at least a day, for a restore. The id is the query; the body is the raw file. */
  'POST /v1/backups/import': Call<Resource<'ImportedBackup'>, BackupUpload>
  /** The applications, with their wanted and running versions. */
  'GET /v1/apps': Call<AppList>
  /** Submits a signed request about an application. */
  'POST /v1/apps': Call<AppList, AppRequestBody>
  /** What that request would change. Only a server can tell. */
  'POST /v1/apps/diff': Call<AppDiff, AppRequestBody>
  /** Starts the upload of an application's release. The node responds with the chunks that it needs. */
  'POST /v1/apps/upload': Stream<ReleaseEvent, AppUpload>
  /** Starts the upload of an image or a configuration. The node responds with the chunks that it needs. */
  'POST /v1/releases': Stream<ReleaseEvent, ReleasesRequest>
  /** Uploads one chunk that the node has asked for. The body is the raw bytes. */
  'POST /v1/releases/{piece}': Call<Resource<'Piece'>, ChunkUpload>
}

/** A method and a path, for example `GET /v1/status`. */
export type Route = keyof Routes

/** The routes that respond with a stream of lines. */
export type StreamRoute = { [R in Route]: Routes[R]['isStream'] extends true ? R : never }[Route]

/** The routes that respond with one value. */
export type CallRoute = Exclude<Route, StreamRoute>

/** What a route takes; undefined if it takes nothing. */
export type RequestOf<R extends Route> = Routes[R]['request']

/** What a route responds with; for a stream, one line. */
export type ResponseOf<R extends Route> = Routes[R]['response']
