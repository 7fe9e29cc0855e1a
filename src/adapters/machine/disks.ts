import { closeSync, existsSync, fdatasyncSync, openSync, rmSync, writeSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { DiskHealth, DiskProbe } from '../../core/model/machine-ports.ts'
import { orElse } from '../../core/model/or-else.ts'
import type { RunProgram } from '../../core/ports.ts'
import { disksUnder } from '../../system/block-devices.ts'
import { readDataDiskState } from '../../system/data-disk-state.ts'
import { readIfPossible } from '../../system/files.ts'

/** etcd appends entries of about this size to its log, and syncs each. */
const entry = new Uint8Array(2_300).fill(1)
const writes = 5

/** The probe at the start ends after the write that exceeds this. */
const firstMsMax = 150

export function createDiskProbe(root: string, stateDirectory: string, run: RunProgram): DiskProbe {
  const k3sData = join(root, '/var/lib/rancher')
  const directory = (): string => (existsSync(k3sData) ? k3sData : stateDirectory)
  const file = (): string => join(directory(), '.muster-probe')
  const smartctl = ['/usr/sbin', '/usr/bin'].map((each) => join(root, each, 'smartctl')).find(existsSync)
  return {
    firstSyncMs: orElse(() => timeBlocking(file()), undefined),
    isCard: disksUnder(root, directory()).some(
      (disk) => readIfPossible(join(disk, 'device/type')) === 'SD\n',
    ),
    syncMs: () => time(file()).catch(() => undefined),
    async health() {
      if (smartctl === undefined) return []
      const mounts = (await readDataDiskState(root)).mounted.map(({ mount }) => join(root, mount))
      const disks = [stateDirectory, directory(), ...mounts].flatMap((path) => disksUnder(root, path))
      const found: DiskHealth[] = []
      for (const device of new Set(disks.map((disk) => `/dev/${basename(disk)}`))) {
        const flags = ['--json=c', '--nocheck=standby', '--info', '--health', '--attributes']
        // Its exit code is a set of bits, which the output repeats.
        const { stdout } = await run([smartctl, ...flags, device], { timeoutMs: 60_000 })
        const health = healthIn(stdout, device)
        if (health !== undefined) found.push(health)
      }
      return found
    },
  }
}

/** While the agent loads its code, the time until a promise settles says nothing about the disk. */
function timeBlocking(path: string): number {
  const [descriptor, times, startedAt] = [openSync(path, 'w', 0o600), [] as number[], performance.now()]
  try {
    while (times.length < writes && (times.length < 2 || performance.now() - startedAt < firstMsMax)) {
      const before = performance.now()
      writeSync(descriptor, entry)
      fdatasyncSync(descriptor)
      times.push(performance.now() - before)
    }
    // A boot keeps processor and disk busy, and only this probe counts for the first servers.
    return Math.min(...times)
  } finally {
    closeSync(descriptor)
    rmSync(path)
  }
}

async function time(path: string): Promise<number> {
  await using file = await open(path, 'w', 0o600)
  const times: number[] = []
  while (times.length < writes) {
    await file.write(entry)
    const before = performance.now()
    await file.datasync()
    times.push(performance.now() - before)
  }
  await rm(path)
  return median(times)
}

function median(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[(times.length - 1) >> 1]!
}

/** The output of `smartctl --json`, as far as it is read. */
interface Smart {
  readonly model_name?: string
  readonly scsi_model_name?: string
  readonly serial_number?: string
  readonly smart_status?: { readonly passed?: boolean }
  readonly endurance_used?: { readonly current_percent?: number }
  readonly nvme_smart_health_information_log?: Readonly<Record<string, number | undefined>>
  readonly ata_smart_attributes?: {
    readonly table: readonly { readonly name: string; readonly raw: { readonly string: string } }[]
  }
}

/** By name, because vendors of SSDs use the numbers for other things. */
const errorAttributes = ['Reported_Uncorrect', 'Current_Pending_Sector', 'Offline_Uncorrectable']

/** The bit of an NVMe disk's critical warning that only means that it is hot. */
const isHot = 2

export function healthIn(output: string, device: string): DiskHealth | undefined {
  const smart = orElse(() => JSON.parse(output) as Smart | null, null)
  if (smart?.smart_status?.passed === undefined) return undefined
  const nvme = smart.nvme_smart_health_information_log ?? {}
  const counts = (smart.ata_smart_attributes?.table ?? [])
    .filter(({ name }) => errorAttributes.includes(name))
    .map(({ raw }) => Number.parseInt(raw.string) || 0)
  return {
    device,
    model: smart.model_name ?? smart.scsi_model_name ?? '',
    serial: smart.serial_number ?? '',
    isFailing: !smart.smart_status.passed && nvme['critical_warning'] !== isHot,
    mediaErrors: counts.reduce((sum, count) => sum + count, nvme['media_errors'] ?? 0),
    percentUsed: nvme['percentage_used'] ?? smart.endurance_used?.current_percent ?? 0,
  }
}
