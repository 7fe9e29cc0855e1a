import { type ConditionDraft, draft } from './condition-log.ts'
import { listed } from './phrases.ts'
import type { StatusInput } from './types.ts'

// Whether k3s and etcd can store anything. The API may answer reads and the node stay ready while they cannot.

/** Whether the file system under k3s' data has room. */
export function k3sDiskSpace({ k3s }: StatusInput): ConditionDraft {
  if (k3s === undefined)
    return draft('K3sDiskSpace', 'unknown', 'NotObserved', 'k3s has not been checked yet.')
  if (k3s.fullDisk === undefined)
    return draft('K3sDiskSpace', 'true', 'Enough', 'The file system for k3s data has enough free space.')
  const { path, lacks, freePercent } = k3s.fullDisk
  const du = `\`du ${lacks === 'inodes' ? '--inodes ' : ''}-xh -d 3 ${path}\``
  return draft(
    'K3sDiskSpace',
    'false',
    lacks === 'inodes' ? 'NoInodes' : 'DiskFull',
    `The file system of ${path} has ${freePercent}% of its ${lacks} free: the kubelet evicts pods, and etcd may crash.`,
    `Run ${du} to see what k3s uses. Delete unused images (\`k3s crictl rmi --prune\`), old etcd snapshots, or data in volumes.`,
  )
}

/** Whether etcd has raised an alarm. Only a server can tell. */
export function etcdWritable({ k3s, plan }: StatusInput): ConditionDraft {
  const alarms = k3s?.etcdAlarms ?? []
  if (alarms.length === 0) {
    return k3s?.members === undefined
      ? draft(
          'EtcdWritable',
          'unknown',
          'NotObserved',
          'etcd alarms are visible only on a server, and only while etcd has quorum.',
        )
      : draft('EtcdWritable', 'true', 'NoAlarm', 'etcd has no alarms.')
  }
  const nameOf = (id: string): string => {
    const member = k3s?.members?.find((one) => one.id === id)
    const node = plan?.plan.body.assignments.find(({ address4 }) => address4 === member?.address)
    return node?.name ?? member?.name ?? (id === '0' ? 'an unknown member' : `member ${id}`)
  }
  const isCorrupt = alarms.some(({ kind }) => kind === 'CORRUPT')
  const raised = alarms.map(({ kind, memberId }) => `${kind} on ${nameOf(memberId)}`)
  return draft(
    'EtcdWritable',
    'false',
    isCorrupt ? 'Corrupt' : 'NoSpace',
    `etcd has raised an alarm and rejects all writes: ${listed(raised)}.`,
    isCorrupt
      ? "That member's data differs from the others'. Copy the etcd snapshots off the servers first; then replace that server, and run `etcdctl alarm disarm`."
      : 'Its database has reached its quota. Restart k3s on that server (`systemctl restart k3s`), which defragments it and clears the alarm. If the alarm returns, raise `quota-backend-bytes` with `--etcd-arg`.',
  )
}
