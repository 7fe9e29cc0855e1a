import type { AgentConfig, RuleViolation } from '../../config/index.ts'
import { messageOf } from '../../errors/index.ts'
import { namesOneDisk, selectorText, sizeBytes, sizeText } from '../model/disk-selector.ts'
import type { DiskSelector } from '../model/disk-selector.ts'
import type { PartitionPlan, RequestedPartitions } from '../model/partitions.ts'
import { planPartitions } from '../model/partitions.ts'
import { isInRegistry } from '../model/source-name.ts'
import { parseReference } from '../registry/reference.ts'
import { readInstallOptions } from './install-options.ts'
import type { InstallOptions } from './install-options.ts'

/** What the installer would find out only on its way, although it fails on every machine and with every image. */
export function foreseenFaults({ machine: { install = {} } }: AgentConfig): readonly RuleViolation[] {
  const { options } = readInstallOptions(install)
  const sourceKey = ['source', 'image'].find((key) => install[key] !== undefined) ?? 'system'
  const { source, device, selector, dataDisks, partitions } = options
  const faults = {
    [sourceKey]: source && sourceFault(source),
    device: /[*?]/.test(device) ? 'takes no pattern: use `install.disk.path`' : deviceFault(device),
    disk: selector && (pathFault(selector) ?? sizeFault(options)),
    partitions: layoutFault(partitions, anyImage),
    ...Object.fromEntries(
      dataDisks.map(({ disk }, index) => [
        `data_disks.${index}.disk`,
        pathFault(disk) ?? sharedFault(options, index),
      ]),
    ),
  }
  return Object.entries(faults).flatMap(([key, message]) =>
    message ? [{ path: `install.${key}`, message }] : [],
  )
}

function sourceFault(source: string): string | undefined {
  if (!isInRegistry(source)) return /^(dir|file):\s*$/.test(source) ? 'names no path' : undefined
  try {
    parseReference(source)
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

function deviceFault(path: string): string | undefined {
  if (/^\/dev\/.*(\$|\{\{)/.test(path)) return 'contains a variable that was not replaced'
  if (/^\/dev\/.*\s/.test(path)) return 'contains a blank or a line break'
  if (/^\/dev\/(.*[/-])?$/.test(path)) return 'is incomplete: the name of the disk is missing'
  if (/^\/dev\/((x?v|[sh])d[a-z]+\d+|(nvme\d+n|mmcblk)\d+p\d+|disk\/by-part.*|disk\/.*-part\d+)$/.test(path))
    return 'names a partition, but a whole disk is needed'
  if (/^\/dev\/nvme\d+$/.test(path)) return `names a controller: its first disk is ${path}n1`
  return /^\/dev\/(md[\d/]|mapper\/|dm-\d|sr\d)/.test(path)
    ? 'names no plain disk: software RAID, LVM and optical drives are not supported'
    : undefined
}

function pathFault({ path = [] }: DiskSelector): string | undefined {
  return [path].flat().map(deviceFault).find(Boolean)
}

function sharedFault({ device, selector, dataDisks }: InstallOptions, index: number): string | undefined {
  const disk = dataDisks[index]?.disk ?? {}
  if (!namesOneDisk(disk) || Object.values(disk).some((value) => Array.isArray(value))) return undefined
  const isSame = (other: DiskSelector): boolean => selectorText(other) === selectorText(disk)
  if (isSame(selector ?? { path: device })) return 'selects the system disk'
  const twin = dataDisks.slice(0, index).find((each) => isSame(each.disk))
  return twin && `selects the same disk as "${twin.name}"`
}

type ImageSizes = Parameters<typeof planPartitions>[1]

const anyImage: ImageSizes = { rootBytes: 0, entryBytes: 0 }

function planOn(diskBytes: number, image: ImageSizes, partitions: RequestedPartitions): PartitionPlan {
  return planPartitions({ sizeBytes: diskBytes, sectorBytes: 512 }, image, partitions)
}

/** Why an image fits these partitions on no disk. */
export function layoutFault(partitions: RequestedPartitions, image: ImageSizes): string | undefined {
  const plan = planOn(2 ** 53, image, { ...partitions, extra: [] })
  return plan.ok ? undefined : `${plan.detail} (sizes are in MiB)`
}

function sizeFault({ selector, partitions }: InstallOptions): string | undefined {
  const plan = planOn(0, anyImage, partitions)
  if (plan.ok || selector?.max_size === undefined || sizeBytes(selector.max_size) >= plan.neededBytes)
    return undefined
  return `max_size is below the ${sizeText(plan.neededBytes)} that the partitions need`
}
