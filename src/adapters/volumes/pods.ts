import { readdir, readFile } from 'node:fs/promises'
import { connect } from 'node:http2'
import { createConnection } from 'node:net'
import { basename, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { directoryOf, type VolumeUser } from '../../core/model/volumes.ts'
import { exists, namesIn, unlessMissing } from '../../system/files.ts'
import { decodeFields, encodeFields, type Field, grpcFrame, grpcHeadBytes } from '../../system/protobuf.ts'

/** As the kubelet's two drivers name a pod's group. */
const podGroup = /pod([0-9a-f_-]{32,36})(\.slice)?$/
const hookSeconds = 600

/** The pods that have volumes mounted. It asks the kernel, so that backups go on without the Kubernetes API. */
export async function volumeUsers(root: string): Promise<readonly VolumeUser[]> {
  const top = join(root, '/sys/fs/cgroup')
  const tree = (await exists(join(top, 'cgroup.controllers'))) ? top : join(top, 'freezer')
  if (!(await exists(tree))) throw new Error('this machine has no cgroup freezer')
  const groups = await groupsBelow(tree)
  const users: VolumeUser[] = []
  for (const cgroup of groups) {
    const uid = podGroup.exec(cgroup)?.[1]?.replaceAll('_', '-')
    if (uid === undefined) continue
    const containers = []
    for (const group of groups.filter((one) => one.startsWith(`${cgroup}/`))) {
      const volumes = await mountedIn(group)
      if (volumes.length > 0)
        containers.push({ id: /[0-9a-f]{64}/.exec(group)?.[0] ?? basename(group), volumes })
    }
    // A container that is about to start has no process yet.
    const prepared = await namesIn(
      join(root, '/var/lib/kubelet/pods', uid, 'volumes/kubernetes.io~local-volume'),
    )
    const volumes = [...new Set([...prepared, ...containers.flatMap((one) => one.volumes)])]
    if (volumes.length > 0) users.push({ uid, cgroup, volumes, containers })
  }
  return users
}

async function groupsBelow(group: string): Promise<readonly string[]> {
  const found: string[] = []
  for (const entry of (await unlessMissing(readdir(group, { withFileTypes: true }))) ?? [])
    if (entry.isDirectory())
      found.push(join(group, entry.name), ...(await groupsBelow(join(group, entry.name))))
  return found
}

async function mountedIn(group: string): Promise<readonly string[]> {
  const linesOf = async (path: string): Promise<string[]> =>
    (await readFile(path, 'utf8').catch(() => '')).split('\n').filter(Boolean)
  for (const pid of await linesOf(join(group, 'cgroup.procs'))) {
    const mounts = (await linesOf(`/proc/${pid}/mountinfo`)).map((line) => line.split(' ').slice(3, 5))
    if (mounts.length === 0) continue
    // A pod that mounts the host's root, such as a node exporter, also sees what the kubelet has mounted for others.
    return mounts
      .filter(([, point = '']) => !/\/pods\/[0-9a-f-]+\/volume/.test(point))
      .flatMap(([source = '']) => source.split('/').flatMap((name) => directoryOf(name).volume || []))
  }
  return []
}

/** Runs a shell command through the container runtime, as the kubelet runs a probe. */
export async function execIn(socket: string, container: string, command: string): Promise<void> {
  // ExecSyncRequest { string container_id = 1; repeated string cmd = 2; int64 timeout = 3 }
  const words = ['sh', '-c', command].map((word): Field => [2, Buffer.from(word)])
  const message = encodeFields([1, Buffer.from(container)], ...words, [3, BigInt(hookSeconds)])
  const session = connect('http://localhost', { createConnection: () => createConnection(socket) })
  session.on('error', () => undefined)
  try {
    const headers: Record<string, unknown> = {}
    const request = session.request(
      {
        ':method': 'POST',
        ':path': '/runtime.v1.RuntimeService/ExecSync',
        'content-type': 'application/grpc',
      },
      { signal: AbortSignal.timeout((hookSeconds + 10) * 1_000) },
    )
    for (const event of ['response', 'trailers'])
      request.on(event, (more: object) => Object.assign(headers, more))
    const response = await buffer(request.end(grpcFrame(message)))
    if (headers['grpc-status'] !== '0') throw new Error(String(headers['grpc-message'] ?? 'no response'))
    // Its output may hold the application's secrets, and errors are shown on every node.
    // ExecSyncResponse { bytes stdout = 1; bytes stderr = 2; int32 exit_code = 3 }
    const exitCode = decodeFields(response.subarray(grpcHeadBytes)).get(3) ?? 0n
    if (exitCode !== 0n) throw new Error(`exit code ${String(exitCode)}`)
  } finally {
    session.destroy()
  }
}
