// Every event that a node can record. docs/reference/events.md is generated from this file. Texts are Markdown.

/**
 * How the records of several nodes become one event.
 * - `node`: a node's word about itself. Its text follows the node's name.
 * - `observed`: several nodes may see the same within a minute. Its text follows their names.
 * - `cluster`: follows from a plan or a signed request, so every node records the same sentence.
 */
export type EventScope = 'node' | 'observed' | 'cluster'

export interface EventKind {
  readonly scope: EventScope
  readonly level: 'info' | 'warn' | 'error'
  readonly meaning: string
  readonly fields?: readonly string[]
  /** Another part of the agent logs this code, and its log line becomes the event. */
  readonly isLogged?: true
}

export const eventCatalogue = {
  InitialPlanAgreed: {
    scope: 'cluster',
    level: 'info',
    meaning: 'The nodes agreed on the initial plan.',
    fields: ['clusterId'],
  },
  FirstServerChosen: {
    scope: 'cluster',
    level: 'info',
    meaning: 'A node was chosen to create the k3s cluster.',
  },
  Bootstrapped: {
    scope: 'cluster',
    level: 'info',
    meaning: 'The initial servers are ready, and the cluster is active.',
  },
  NodeJoined: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Nodes got a name and an address.',
    fields: ['nodes'],
  },
  RoleChanged: {
    scope: 'cluster',
    level: 'info',
    meaning: 'A worker became a server, or a server a worker.',
    fields: ['role'],
  },
  ServerLost: {
    scope: 'cluster',
    level: 'warn',
    meaning: 'The cluster gave up a server that died, hung, lost its data or was banned.',
  },
  ServerReplaced: {
    scope: 'cluster',
    level: 'info',
    meaning: 'A new server has joined etcd, and the control plane has its full size.',
  },
  EtcdChanged: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Any other change of the members of etcd has ended.',
  },
  VotersChanged: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Other nodes decide the next plans.',
    fields: ['voters'],
  },
  NodeRemoved: {
    scope: 'cluster',
    level: 'info',
    meaning: 'A node left, was removed or was banned. `signer` is set if a request removed it.',
    fields: ['signer'],
  },
  LevelRaised: {
    scope: 'cluster',
    level: 'info',
    meaning: 'All nodes support a newer protocol level.',
    fields: ['level'],
  },
  RebootGranted: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Nodes may restart for the rollout.',
    fields: ['nodes'],
  },
  RebootFinished: {
    scope: 'cluster',
    level: 'info',
    meaning: 'The rollout no longer waits for these nodes to restart.',
    fields: ['nodes'],
  },
  RolloutHalted: {
    scope: 'cluster',
    level: 'error',
    meaning: 'A node rolled back, which halts the rollout.',
    fields: ['fault'],
  },
  ChannelFollowed: {
    scope: 'cluster',
    level: 'info',
    meaning: 'The channel has a newer image, which is rolled out.',
    fields: ['version'],
  },
  PlanChanged: { scope: 'cluster', level: 'info', meaning: 'A plan has none of the other differences.' },
  RequestReceived: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Audit: a node accepted a signed request. It may not be applied yet.',
    fields: ['signer', 'request'],
  },
  SpecChanged: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Audit: a request changed the cluster-wide settings.',
    fields: ['signer', 'changes'],
  },
  AccessChanged: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Audit: a request changed the admission policy, the operator keys or the token.',
    fields: ['signer', 'changes'],
  },
  NodeAdmitted: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Audit: nodes joined with the permission of an operator key or a voucher.',
    fields: ['signer', 'nodes'],
  },
  NodeBanned: {
    scope: 'cluster',
    level: 'warn',
    meaning: 'Audit: a request banned nodes.',
    fields: ['signer', 'nodes'],
  },
  RolloutChanged: {
    scope: 'cluster',
    level: 'info',
    meaning: 'Audit: a request started, paused, resumed or ended a rollout.',
    fields: ['signer', 'changes'],
  },
  EpochBegan: {
    scope: 'cluster',
    level: 'warn',
    meaning: 'Audit: a request restored or recovered the cluster, or replaced its keys.',
    fields: ['signer', 'epoch'],
  },
  ClustersReunited: {
    scope: 'cluster',
    level: 'warn',
    meaning: 'Audit: `muster heal` took in the nodes of another cluster.',
    fields: ['signer'],
  },
  NodeUnreachable: {
    scope: 'observed',
    level: 'warn',
    meaning: 'Nodes stopped responding. They are powered off or cut off.',
    fields: ['nodes'],
  },
  NodeReachable: {
    scope: 'observed',
    level: 'info',
    meaning: 'They respond again. The message says whether they restarted in between.',
    fields: ['nodes'],
  },
  ConditionFailed: {
    scope: 'observed',
    level: 'warn',
    meaning: 'A [condition](conditions.md) has been false for five seconds, or has a new reason.',
    fields: ['type', 'reason'],
  },
  ConditionRecovered: {
    scope: 'observed',
    level: 'info',
    meaning: 'That condition is no longer false.',
    fields: ['type'],
  },
  MachinePending: {
    scope: 'observed',
    level: 'info',
    meaning: 'A machine is waiting to be admitted.',
    fields: ['fingerprint'],
  },
  AgentStarted: {
    scope: 'node',
    level: 'info',
    meaning: 'The agent started. `after` is `nothing`, `stop`, `reboot` or `unknown`.',
    fields: ['after', 'version', 'image', 'machineBoot'],
  },
  AgentRecovered: {
    scope: 'node',
    level: 'warn',
    meaning: 'The agent started, and had not stopped cleanly. `after` is `crash` or `power-cut`.',
    fields: ['after', 'version', 'image', 'machineBoot'],
  },
  AgentStopped: { scope: 'node', level: 'info', meaning: 'The agent stopped cleanly.' },
  Upgraded: {
    scope: 'node',
    level: 'info',
    meaning: 'The node started with a newer image or muster.',
    fields: ['from', 'to'],
  },
  RolledBack: {
    scope: 'node',
    level: 'warn',
    meaning: 'The node started with an older image or muster.',
    fields: ['from', 'to'],
  },
  NodeReady: {
    scope: 'node',
    level: 'info',
    meaning: 'The cluster is active, and k3s and pods work on the node.',
  },
  NodeNotReady: {
    scope: 'node',
    level: 'warn',
    meaning: 'The node was ready, and has not been for five seconds.',
  },
  CutOff: { scope: 'node', level: 'warn', meaning: 'The node reaches no other node.' },
  Reconnected: { scope: 'node', level: 'info', meaning: 'The node reaches other nodes again.' },
  PlanCaughtUp: {
    scope: 'node',
    level: 'info',
    meaning: 'The node had missed plans, and now has the latest.',
    fields: ['from', 'to'],
  },
  BackupTaken: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'A server took a backup. The frequent scheduled ones of a single server are not recorded.',
  },
  BackupFailed: { scope: 'node', level: 'error', isLogged: true, meaning: 'A backup failed.' },
  TrialFailed: {
    scope: 'node',
    level: 'error',
    isLogged: true,
    meaning: 'A trial restore of a backup failed.',
  },
  Restarting: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'The node restarts to apply a rollout.',
  },
  K3sRestarted: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'muster restarted a k3s that hung.',
  },
  ReleaseNotReady: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'The node cannot fetch or install what is rolled out.',
  },
  Leaving: { scope: 'node', level: 'info', isLogged: true, meaning: '`muster node leave` ran on the node.' },
  Staying: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: '`muster node leave --cancel` ran on the node.',
  },
  VolumeBackupFailed: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'A backup of a volume, or its copy, has failed.',
  },
  VolumeBackupDamaged: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'A repository of volume backups is damaged, and no other copy could repair it.',
  },
  VolumeMoved: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'A volume was moved or restored.',
  },
  VolumeMoveFailed: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'A move or a restore of a volume was given up.',
  },
  VolumeOutdated: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning:
      'After a disaster, a volume has later data than the directory that etcd names, so its pods wait.',
  },
  VolumeSetAside: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'The node keeps data that a move or a restore has replaced.',
  },
  ResetCancelled: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'A pending reset would have erased a volume that is newer than the command.',
  },
  VolumeDiscarded: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'An operator has deleted such data.',
  },
  NetbootOpened: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'An operator has let the node boot new machines over the network.',
  },
  NetbootServed: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'The node has given the configuration, with the token, to a new machine.',
  },
  NetbootClosed: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'The node has closed its network boot window.',
  },
  AppRequested: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'The server accepted a request or a release for an application.',
  },
  AppApplied: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'An application runs its new release, or was removed.',
  },
  AppFailed: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'A release was refused, or did not become healthy.',
  },
  StickRead: { scope: 'node', level: 'info', isLogged: true, meaning: 'The node has read a USB stick.' },
  ClockSet: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'muster set the clock to the agreed time.',
  },
  RecoveryKeyUsed: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: "The node's encrypted disk was unlocked with its recovery key instead of the TPM.",
  },
  StateRepaired: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: "A damaged copy of the node's state was restored.",
  },
  IdentityLost: {
    scope: 'node',
    level: 'error',
    isLogged: true,
    meaning: 'The machine has a new identity: its state was damaged or cloned.',
  },
  IdentityKept: {
    scope: 'node',
    level: 'info',
    isLogged: true,
    meaning: 'The quarantine of the node has ended.',
  },
  BanLifted: {
    scope: 'node',
    level: 'warn',
    isLogged: true,
    meaning: 'A pending ban was dropped, because the key that signed it was removed.',
  },
} as const satisfies Readonly<Record<string, EventKind>>

export type EventCode = keyof typeof eventCatalogue

/** What is known of a code. One of a newer muster counts as the word of its node. */
export function kindOf(code: string): EventKind {
  return Object.hasOwn(eventCatalogue, code) ? eventCatalogue[code as EventCode] : unknown
}

const unknown: EventKind = { scope: 'node', level: 'info', meaning: '' }
