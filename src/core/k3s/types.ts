import type { Hash } from '../model/ids.ts'
import type { EtcdMember } from '../model/member.ts'
import type { EtcdSource } from '../model/statement.ts'

/** A file that must have exactly this mode and content. */
export interface FileIntent {
  /** Absolute path as on a machine; a lab host prefixes its root. */
  readonly path: string
  readonly mode: number
  readonly content: string
}

/**
 * How k3s runs on this node: as the first server, as a server (that joins, or continues with the data on its disk), or
 * as an agent.
 */
export type K3sRole = 'server-init' | 'server' | 'agent'

/** The secrets of one grant's cluster. `serverPassword` is empty on workers. */
export interface K3sSecrets {
  readonly caHash: Hash
  readonly serverPassword: string
  readonly agentPassword: string
}

/**
 * Who may reach the API and etcd of this machine, besides itself and its pods. Until `active`: the overlay addresses of
 * the team, sorted. `all`: everybody may reach the API, but only the overlay may reach etcd.
 */
export type ApiAccess = 'all' | readonly string[]

/** The networks inside a cluster. They never change, so `accessKeyOf` leaves them out. */
export interface ClusterNetworks {
  readonly overlay: readonly string[]
  readonly pods: readonly string[]
  readonly services: readonly string[]
  /** What carries the packets of pods. `wireguard`: flannel's, inside the overlay. `other`: a CNI of the user. */
  readonly podNetwork: 'flannel' | 'wireguard' | 'other'
}

/** Who may reach k3s on this machine, and who may not. */
export interface AccessRule {
  readonly allow: ApiAccess
  /** Addresses outside the overlay of machines that the operator banned, sorted: nothing of k3s answers them. */
  readonly barred: readonly string[]
  /** Closed to packets that are routed through this node from outside. Left out: none. */
  readonly networks?: ClusterNetworks
}

/** The cluster that a server's database belongs to, and the secrets without which it cannot be restored. */
export interface DataOrigin {
  readonly clusterId: string
  readonly epoch: number
  readonly secrets: K3sSecrets
}

/** One thing to do, as data. Every step is idempotent. */
export type K3sStep =
  /** Make the CA files and passwords of a grant, or return those made before. */
  | { readonly kind: 'make-authority'; readonly grant: number }
  /**
   * Stop k3s, and replace its data with a one-member etcd that is restored from `source`, or return the secrets of the one
   * that was restored for this grant before. The source stays untouched until the result is complete.
   */
  | {
      readonly kind: 'restore'
      readonly grant: number
      readonly source: EtcdSource
      readonly newKeys: boolean
      /** This node's overlay address, and the text of the configuration with which its k3s is going to run. */
      readonly address: string
      readonly config: string
      /** Of the database that is here now, which becomes a backup. Null: this node was no server. */
      readonly before: DataOrigin | null
    }
  /** Delete the Node objects that are not in this list, the old addresses of the others, and all node passwords: they date from the source. */
  | {
      readonly kind: 'prune-nodes'
      readonly keep: readonly { readonly name: string; readonly address: string }[]
      /** Those of them that the operator declared lost: their pods are deleted, to start elsewhere. */
      readonly lost?: readonly string[]
    }
  /**
   * Close the API to all but `allow`, and k3s to `barred`, write these files, remove other files of ours, and start the unit of the role. A
   * running unit is restarted if a file changed or `restart` is set.
   */
  | {
      readonly kind: 'start'
      readonly role: K3sRole
      readonly files: readonly FileIntent[]
      readonly allow: ApiAccess
      readonly barred: AccessRule['barred']
      readonly networks?: ClusterNetworks
      readonly restart: boolean
      /** Networks that k3s reaches without a proxy, whatever the environment says. */
      readonly direct: readonly string[]
    }
  /** Set the same access and write the files, but leave a running unit alone: it reads them at its next start. */
  | {
      readonly kind: 'configure'
      readonly role: K3sRole
      readonly files: readonly FileIntent[]
      readonly allow: ApiAccess
      readonly barred: AccessRule['barred']
      readonly networks?: ClusterNetworks
    }
  /** Stop the unit and end all pods, because the role has ended. A restart is a `start`, and keeps the pods running. */
  | { readonly kind: 'stop' }
  /** Kill a k3s that hangs, but not its pods. Its unit starts it again. */
  | { readonly kind: 'kill'; readonly reason: string }
  /**
   * Stop k3s, rename its data to a dated backup, and remove our files and all secrets. `byPlan`: the plans had etcd remove
   * its member, so that the cluster may have all its data. `sealAs`: its database becomes an encrypted backup.
   */
  | {
      readonly kind: 'clear'
      readonly reason: string
      readonly byPlan: boolean
      readonly sealAs?: DataOrigin
    }
  /** Ask these servers, by address and one after another, to make the learner that runs here a voter. */
  | { readonly kind: 'promote'; readonly servers: readonly string[] }
  /** Remove a member from etcd by its id. etcd may refuse. */
  | { readonly kind: 'remove-member'; readonly memberId: string }
  /**
   * Ask these servers, by address, whether etcd still has the member whose data is here. If not, leave the tombstone that
   * k3s leaves when it learns this itself.
   */
  | { readonly kind: 'confirm-removal'; readonly memberId: string; readonly servers: readonly string[] }

/** The result of a step. */
export type K3sStepResult =
  | { readonly kind: 'authority'; readonly grant: number; readonly secrets: K3sSecrets }
  | { readonly kind: 'done'; readonly step: K3sStep['kind'] }
  | { readonly kind: 'failed'; readonly step: K3sStep['kind']; readonly detail: string }

/** Why k3s stays off on a machine, whatever the plan says. */
export type OffReason = 'K3sOff' | 'DataUnreachable' | 'DataDiskUnavailable'

/** The reasons as text, and what people can do. */
export const offTexts: Readonly<Record<OffReason, { readonly message: string; readonly hint: string }>> = {
  K3sOff: {
    message: 'k3s is disabled in the configuration (muster.k3s.enabled)',
    hint: 'Remove the key to let this machine run k3s.',
  },
  DataUnreachable: {
    message: '/persist could not be mounted at boot: k3s stays off until it is mounted',
    hint: 'Repair /dev/disk/by-partlabel/muster-persistent (/dev/mapper/muster-persistent if it is encrypted) and reboot: with `xfs_repair` if `lsblk -f` shows xfs, and with `e2fsck -y` if it shows ext4. For details, see `journalctl -k -g muster`.',
  },
  DataDiskUnavailable: {
    message: 'a data disk is not mounted',
    hint: 'Run `muster machine disks` on this machine.',
  },
}

/** One of the files in which k3s looks for flags. */
export interface K3sFile {
  /** As on a machine, also for a host of a lab. */
  readonly path: string
  readonly text: string
}

/** What the files mean in which k3s looks for flags, besides that of muster. */
export interface K3sFilesJudgement {
  /** Why k3s cannot start in a role: file, key and reason. Left out: it can. */
  readonly conflicts: Partial<Readonly<Record<K3sRole, string>>>
  /** Whether a server also runs a kubelet. */
  readonly runsKubelet: boolean
}

/** A trouble of k3s for which it is known what to do. */
export interface K3sTrouble {
  /** CamelCase word for programs. */
  readonly reason: string
  /** A sentence without its full stop. */
  readonly message: string
  readonly hint: string
}

/** The file system under k3s' data directory is full, or nearly: the kubelet evicts pods, and etcd may exit. */
export interface FullDisk {
  /** k3s' data directory. */
  readonly path: string
  readonly lacks: 'space' | 'inodes'
  /** Rounded down. */
  readonly freePercent: number
}

/**
 * An alarm of etcd, which then refuses writes in the whole cluster. `NOSPACE`: a member's database has reached its quota;
 * restarting k3s on that server defragments it and disarms the alarm. `CORRUPT`: a member's data differs from the others'.
 */
export interface EtcdAlarm {
  readonly kind: 'NOSPACE' | 'CORRUPT'
  /** Hexadecimal, like `EtcdMember.id`; `0` if etcd could not tell which member it is. */
  readonly memberId: string
}

/** A part of a running k3s that accepts requests and answers none. `k3s` stands for all of it. */
export type HungPart = 'k3s' | 'etcd' | 'api' | 'kubelet' | 'containerd' | 'disk'

/** What the machine and the local k3s look like now. */
export interface K3sObservation {
  /** Whether there is a binary to run. */
  readonly installed: boolean
  /** Undefined: k3s may run. */
  readonly off?: OffReason
  /** Says more than `offTexts`, for example which disk is missing. */
  readonly offText?: { readonly message: string; readonly hint: string }
  readonly version: string
  readonly unit: 'absent' | 'stopped' | 'starting' | 'running' | 'failed'
  /** The unit is the one of a worker. */
  readonly runsAgent: boolean
  /** k3s ends again and again before it was ready for long, and is restarted each time. */
  readonly crashLooping: boolean
  /** Why k3s is not ready, as far as it says so itself, for people. */
  readonly detail: string
  readonly trouble?: K3sTrouble
  readonly hung?: HungPart
  /** `K3sFilesJudgement.conflicts`; left out: none. */
  readonly conflicts?: K3sFilesJudgement['conflicts']
  /** `/ping` answers locally. */
  readonly apiAnswers: boolean
  /**
   * Server: its control plane is ready, and its kubelet reports there. Agent: its node is ready, as a living API says.
   */
  readonly ready: boolean
  /**
   * Agent: the kubelet runs, and finds every server by itself, though none may answer now. Left out: it runs if `ready`.
   */
  readonly kubeletRuns?: boolean
  /**
   * When the certificates expire, which a restart of k3s renews. `soon`: k3s should restart when it is its turn. `now`:
   * it must not wait for others any more.
   */
  readonly certificatesEnd: 'later' | 'soon' | 'now'
  /** etcd database on disk. */
  readonly hasEtcdData: boolean
  /** That database's revision, and when it was last written (seconds since 1970). Left out while etcd has a quorum. */
  readonly database?: { readonly revision: number; readonly writtenAt: number }
  /** It was restored, and `prune-nodes` has not run since. */
  readonly hasStaleNodes?: true
  /** Id of the etcd member that the data belongs to, if it can be read. */
  readonly etcdMember?: string
  /** That member runs as a learner, and hears its leader. */
  readonly isLearner?: true
  /** k3s has noted on the disk that etcd removed this member permanently. */
  readonly tombstone: boolean
  /** Hash of the CA found on disk; empty: none. */
  readonly caHash: Hash | ''
  /** `fingerprintOf` our files as they are on the disk; empty: none there. */
  readonly configured: string
  /** `accessKeyOf` the firewall rules in force for the API; empty: none, so no server may run yet. */
  readonly access: string
  /** Linearizable member list, sorted by id; undefined while etcd has no quorum or is not there. */
  readonly members: readonly EtcdMember[] | undefined
  /** Left out: there is room. */
  readonly fullDisk?: FullDisk
  /** The alarms of all members, on a running server. Left out: none. */
  readonly etcdAlarms?: readonly EtcdAlarm[]
}

/** k3s could not be observed, so its state is unknown. */
export interface K3sUnseen {
  /** Why, for people. */
  readonly unseen: string
  /** The poll timed out, or a disk failed. Any other error may be the agent's own, and says nothing about k3s. */
  readonly isStuck?: boolean
}
