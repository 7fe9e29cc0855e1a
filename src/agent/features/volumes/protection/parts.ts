import type { VolumePorts } from '../../../../components/volumes.ts'
import type { VolumeSettings } from '../../../../config/backup.ts'
import type { LocalVolume } from '../../../../core/model/volumes.ts'
import type { JsonCache } from '../../../../system/json-cache.ts'
import type { Audit } from '../../../operations/audit.ts'
import type { OperationBoard } from '../../../operations/board.ts'
import type { Uses } from '../../../runtime/feature.ts'
import type { Locks } from '../work.ts'
import type { Computer } from './computer.ts'
import type { Directories } from './directories.ts'
import type { LaterData } from './later-data.ts'
import type { Peers } from './peers.ts'
import type { Precedence } from './precedence.ts'
import type { RepositoryStore } from './store.ts'

export interface Inventory {
  /** The last list that the Kubernetes API gave. */
  readonly known: readonly LocalVolume[] | undefined
  /** Asks the API. Undefined if it does not respond. */
  current(): Promise<readonly LocalVolume[] | undefined>
  /** On a server: lets the provisioner delete a released volume. */
  unguard(name: string): Promise<void>
}

/** What all classes of this folder share. */
export interface Parts
  extends VolumePorts, Uses<'self' | 'time' | 'crypto' | 'chunks' | 'logger' | 'signal'> {
  readonly settings: VolumeSettings
  readonly inventory: Inventory
  readonly peers: Peers
  readonly store: RepositoryStore
  readonly directories: Directories
  /** By the name of a volume: for its directories, and for all of its repositories. */
  readonly locks: Locks
  readonly precedence: Precedence
  /** The `order` of each volume's last backup here. It is in the agent's state, and so outlives the repositories. */
  readonly lastOrders: JsonCache<Readonly<Record<string, number>>>
  readonly laterData: LaterData
  readonly computer: Computer
  readonly board: OperationBoard
  readonly audit: Audit
  /** Each new text is a reason to back up this node's volumes now. */
  readonly diskAlarm?: () => string
}

/** Whether an operator's computer is the only other place for backups. */
export function isSolitary({ peers, targets }: Parts): boolean {
  return peers.all.length === 1 && targets().length === 0
}
