/** Flags, or flags of components (`etcd-arg=wal-dir=…`), that name a directory or file for data. */
const dataFlags: ReadonlyMap<string, { readonly holds: string; readonly isLog?: true }> = new Map([
  ['default-local-storage-path', { holds: 'the volumes' }],
  ['etcd-snapshot-dir', { holds: 'the etcd snapshots' }],
  ['etcd-arg data-dir', { holds: "etcd's data" }],
  ['etcd-arg wal-dir', { holds: "etcd's write-ahead log" }],
  ['kubelet-arg root-dir', { holds: "the kubelet's data" }],
  ['kube-apiserver-arg audit-log-path', { holds: 'the audit log', isLog: true }],
  ['log', { holds: 'the log', isLog: true }],
])

/** A place where k3s is told to store data. */
export interface DataPath {
  readonly path: string
  /** What is stored there, as a noun phrase. */
  readonly holds: string
  readonly isLog?: true
}

/** The data path that one value of a k3s flag sets, if any. */
export function dataPathOf(name: string, value: string): DataPath | undefined {
  const [, inner, path] = /^(?:-*([a-z-]+)=)?(\/.*)$/.exec(value) ?? []
  const flag = dataFlags.get(inner === undefined ? name : `${name} ${inner}`)
  return flag === undefined || path === undefined ? undefined : { path, ...flag }
}
