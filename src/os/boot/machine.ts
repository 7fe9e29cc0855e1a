import { systemPaths } from '../model/layout.ts'
import { parseRelease } from '../model/os-release.ts'
import { parseRunningSystem, type RunningSystem } from '../model/running-system.ts'
import type { RunProgram } from '../../core/ports.ts'
import { readIfThere } from './rooted-files.ts'

/** What the boot works on: a machine, or a directory that looks like one. */
export interface Machine {
  /** Prefix of every path; empty on a machine. */
  readonly root: string
  readonly run: RunProgram
  /** Fetches a URL. Throws if the network or the server fails. */
  readonly fetch: (url: string, timeoutMs: number) => Promise<Uint8Array>
  /** Logs one line to the journal, and to the console during a boot. */
  readonly say: (line: string) => void
}

/** How the running system was started. `none`: it is not a muster image. */
export type MachineMode = 'installed' | 'live' | 'recovery' | 'none'

/** Facts that conditions and templates of a configuration can use. */
export interface MachineFacts {
  readonly mode: MachineMode
  /** Root hash of the running image; empty if there is none. */
  readonly imageId: string
  /** 32 hexadecimal digits; empty if it is not known. */
  readonly machineId: string
  /** The firmware's UUID of the system. */
  readonly uuid: string
  readonly hostname: string
  /** `ID` of os-release, then the names in `ID_LIKE`. */
  readonly osIds: readonly string[]
  /** `VERSION_ID` of os-release. */
  readonly osVersion: string
  /** `IMAGE_VERSION` of os-release. */
  readonly imageVersion: string
  /** As Go and Debian write it: `amd64`, `arm64`. */
  readonly arch: string
}

const architectures: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386' }

/** Reads the facts about this machine. What cannot be read is empty. */
export function readFacts(root: string, arch: string = process.arch): MachineFacts {
  const line = (path: string): string => (readIfThere(root, path) ?? '').split('\n')[0]?.trim() ?? ''
  const release = parseRelease(
    readIfThere(root, systemPaths.release) ?? readIfThere(root, '/etc/os-release') ?? '',
  )
  const boot = readBoot(root)?.boot
  return {
    mode: boot?.mode ?? 'none',
    imageId: boot?.imageId ?? '',
    machineId: line('/etc/machine-id'),
    uuid: line('/sys/class/dmi/id/product_uuid').toLowerCase(),
    hostname: line('/proc/sys/kernel/hostname') || line('/etc/hostname'),
    osIds: `${release.get('ID') ?? ''} ${release.get('ID_LIKE') ?? ''}`.split(' ').filter(Boolean),
    osVersion: release.get('VERSION_ID') ?? '',
    imageVersion: release.get('IMAGE_VERSION') ?? '',
    arch: architectures[arch] ?? arch,
  }
}

/** What the initrd wrote about this boot. Undefined if this system does not run from a muster image. */
export function readBoot(root: string): RunningSystem | undefined {
  return parseRunningSystem(readIfThere(root, systemPaths.boot))
}
