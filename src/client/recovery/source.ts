import type { BackupItem, RecoveryNode, RecoveryResource } from '../../api/resources.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { isHere, refused } from './site.ts'

/** Where the new epoch gets its data, and the node that restores it. */
export type Source =
  | { readonly kind: 'database'; readonly first: RecoveryNode }
  | { readonly kind: 'backup'; readonly first: RecoveryNode; readonly backup: BackupItem }

/**
 * The newest data that the survivors have: that of a server whose etcd works, or else the database or backup with the
 * highest epoch and revision. Throws ERR_RECOVERY_REFUSED.
 */
export function newestSource(site: RecoveryResource, backups: readonly BackupItem[]): Source {
  const able = candidatesOf(site)
  const working = able.find(({ role, isReady }) => role === 'control-plane' && isReady)
  if (working !== undefined) return { kind: 'database', first: working }
  const [first] = able
    .filter(({ database }) => database !== null)
    .toSorted((a, b) => newer(a.database!, b.database!))
  const [backup] = backups
    .filter(({ history, isPinned }) => site.histories.includes(history) && !isPinned)
    .filter(({ holders }) => holders.some((id) => !site.banned.includes(id)))
    .toSorted(newer)
  if (first !== undefined && (backup === undefined || newer(first.database!, backup) <= 0))
    return { kind: 'database', first }
  if (backup !== undefined) return { kind: 'backup', first: firstServerOf(site, backup.holders), backup }
  throw refused(
    'no surviving node has an etcd database or a backup',
    'If you have a backup file, run `muster restore FILE` with the same --lost. `muster backup list` shows what the nodes hold.',
  )
}

/** The node that restores a backup: preferably a server, then the only voter, then one that has it. Throws ERR_RECOVERY_REFUSED. */
export function firstServerOf(site: RecoveryResource, holders: readonly NodeId[]): RecoveryNode {
  const rank = ({ role, nodeId }: RecoveryNode): number =>
    (role === 'control-plane' ? 0 : 4) +
    (isOnlyVoter(site, nodeId) ? 0 : 2) +
    (holders.includes(nodeId) ? 0 : 1)
  const [first] = candidatesOf(site).toSorted((a, b) => rank(a) - rank(b))
  if (first !== undefined) return first
  throw refused(
    'no surviving node can be a server',
    'Save a backup with `muster backup create FILE --id ID`, boot new machines with a new token, and run `muster restore FILE` there.',
  )
}

/** Of two servers, only the one that restores stays a server. If the other were the voter, the site would depend on both. */
function isOnlyVoter({ voters }: RecoveryResource, id: NodeId): boolean {
  return voters.length === 1 && voters[0] === id
}

/** The only voter first, and otherwise in the order of their ids, so that two operators choose the same one. */
function candidatesOf(site: RecoveryResource): readonly RecoveryNode[] {
  return site.items
    .filter((node) => isHere(site, node) && node.canServe && node.k3sVersion !== '')
    .toSorted((a, b) => Number(isOnlyVoter(site, b.nodeId)) - Number(isOnlyVoter(site, a.nodeId)))
}

type Position = Pick<BackupItem, 'epoch' | 'revision'>

/** Negative if `a` is newer. */
function newer(a: Position, b: Position): number {
  return b.epoch - a.epoch || b.revision - a.revision
}
