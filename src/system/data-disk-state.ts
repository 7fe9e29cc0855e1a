import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { exists, readIfThere } from './files.ts'
import { machineMarks } from './machine-marks.ts'

/** Why k3s must not run. The message has no full stop. */
export interface DataDiskFault {
  readonly message: string
  readonly hint: string
}

/** What the operating system tells the agent about the data disks of this boot. */
export interface DataDiskState {
  readonly faults: readonly DataDiskFault[]
  /** `partition` is the kernel's name, which no other device gets while it is mounted. */
  readonly mounted: readonly {
    readonly name: string
    readonly mount: string
    readonly partition: string
    readonly disk?: string
  }[]
}

export async function readDataDiskState(root: string): Promise<DataDiskState> {
  const text = await readIfThere(join(root, machineMarks.dataDisks))
  return text === undefined ? { faults: [], mounted: [] } : (JSON.parse(text) as DataDiskState)
}

/** Data disks that are not mounted, or have failed since. */
export async function dataDiskFaults(root: string): Promise<readonly DataDiskFault[]> {
  const { faults, mounted } = await readDataDiskState(root)
  const all = [...faults]
  const mountinfo = await readIfThere(join(root, '/proc/self/mountinfo'))
  for (const { name, partition, mount } of mounted) {
    const isAttached = await exists(join(root, '/sys/class/block', partition))
    const what = isAttached
      ? (mountinfo && mountFault(mountinfo, mount)) || (await accessFault(join(root, mount)))
      : 'was disconnected'
    if (what)
      all.push({
        message: `the data disk "${name}" ${what}`,
        hint: 'Check the disk, its cable and `journalctl -k`, and reboot.',
      })
  }
  return all
}

/** The fields of the uppermost mount at a path (proc_pid_mountinfo(5)). */
export function topMount(mountinfo: string, mount: string): readonly string[] | undefined {
  const escaped = mount.replaceAll(
    /[ \t\\]/g,
    (each) => `\\${each.charCodeAt(0).toString(8).padStart(3, '0')}`,
  )
  return mountinfo
    .split('\n')
    .map((line) => line.split(' '))
    .findLast((each) => each[4] === escaped)
}

/** XFS does not become read-only after an error: it stays mounted, and fails every access. */
function accessFault(path: string): Promise<string | undefined> {
  return stat(path).then(
    () => undefined,
    (error: NodeJS.ErrnoException) => (error.code === 'EIO' ? 'has failed' : undefined),
  )
}

function mountFault(mountinfo: string, mount: string): string | undefined {
  const fields = topMount(mountinfo, mount)
  // Underneath may be a directory of /persist, which is not the root of its file system.
  if (fields?.[3] !== '/') return 'was unmounted'
  return /(^|,)(ro|emergency_ro|shutdown)(,|$)/.test(fields.at(-1) ?? '') ? 'has become read-only' : undefined
}
