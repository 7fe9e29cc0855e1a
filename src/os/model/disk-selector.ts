import { matchesAny, type Patterns } from '../../core/model/patterns.ts'
import type { DiskFacts } from './disk-facts.ts'

export type DiskKind = 'nvme' | 'ssd' | 'hdd' | 'usb' | 'mmc' | 'virtio'

/** `install.disk`, or the `disk` of a data disk, as the configuration has it. A disk must match every key. */
export interface DiskSelector {
  readonly kind?: DiskKind
  readonly min_size?: string
  readonly max_size?: string
  readonly model?: Patterns
  readonly serial?: Patterns
  readonly path?: Patterns
}

export function kindOf({ transport, isRotational }: DiskFacts): DiskKind {
  const bus = (['nvme', 'usb', 'mmc', 'virtio'] as const).find((each) => each === transport)
  return bus ?? (isRotational ? 'hdd' : 'ssd')
}

export function selects(selector: DiskSelector, disk: DiskFacts): boolean {
  const { kind, min_size, max_size, model, serial, path } = selector
  // A disk on the network may be the volume of a pod.
  if (
    (['iscsi', 'fc', 'fcoe'].includes(disk.transport) || /^\/dev\/(d?rbd|nbd)\d/.test(disk.path)) &&
    !namesOneDisk(selector)
  )
    return false
  // A USB disk or an SD card may be plugged in for an hour, so its size alone never selects it.
  const isPortable = kindOf(disk) === 'usb' || (kindOf(disk) === 'mmc' && disk.hotplug)
  if (isPortable && kind === undefined && model === undefined && !namesOneDisk(selector)) return false
  return (
    isWritableDisk(disk) &&
    (kind === undefined || kind === kindOf(disk)) &&
    (min_size === undefined || disk.sizeBytes >= sizeBytes(min_size)) &&
    (max_size === undefined || disk.sizeBytes <= sizeBytes(max_size)) &&
    matchesAny(model, [disk.model]) &&
    matchesAny(serial, [disk.serial]) &&
    matchesAny(path, disk.aliases)
  )
}

/** The kernel also calls compressed memory and the boot areas of eMMC chips disks. */
export function isWritableDisk({ type, sizeBytes: bytes, readOnly, isBootMedium, path }: DiskFacts): boolean {
  return type === 'disk' && bytes > 0 && !readOnly && !isBootMedium && !/^\/dev\/(z?ram|fd)\d/.test(path)
}

/** Whether no other disk can take the place of the selected one by chance. */
export function namesOneDisk({ serial, path }: DiskSelector): boolean {
  return [serial, path].some((patterns) => patterns !== undefined && !String(patterns).includes('*'))
}

/** As in Kubernetes, `G` and `GB` are decimal, and `Gi` and `GiB` binary. */
export function sizeBytes(size: string): number {
  const power = 2 + ['M', 'G', 'T'].findIndex((unit) => size.includes(unit))
  return Number.parseFloat(size) * (size.includes('i') ? 1_024 : 1_000) ** power
}

/** In the unit that is printed on a disk. */
export function sizeText(bytes: number): string {
  return `${(bytes / 1e9).toFixed(1)} GB`
}

export function selectorText(selector: DiskSelector): string {
  const parts = Object.entries(selector).map(([key, value]) => `${key}: ${[value].flat().join(' or ')}`)
  return parts.length === 0 ? 'any disk but the system disk' : parts.join(', ')
}

/** What identifies a disk to a person who holds it. */
export function diskText(disk: DiskFacts): string {
  return [sizeText(disk.sizeBytes), disk.model, disk.serial && `serial ${disk.serial}`]
    .filter(Boolean)
    .join(', ')
}
