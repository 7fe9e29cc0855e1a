import type { HardwareItem, MachineReport } from '../../api/machine-resources.ts'
import type { MachineItem } from '../../client/connect/machines.ts'
import type { ErasableDisk } from '../../core/model/installer.ts'
import { erasableText } from '../../core/model/installer.ts'
import type { Column } from '../../terminal/table.ts'

/** A machine that was found from the folder, a node's hardware, or both. */
export type ListedMachine = Pick<MachineItem, 'id' | 'name'> &
  Partial<MachineItem> & { readonly node?: HardwareItem }

/** Without the columns that are empty for all. */
export function machineColumns(items: readonly ListedMachine[]): readonly Column<ListedMachine>[] {
  const known = (
    title: string,
    of: (report: MachineReport) => string,
    wide = false,
  ): Column<ListedMachine> => ({
    title,
    wide,
    of: ({ node }) => (node?.report ? of(node.report) : ''),
  })
  const all: readonly Column<ListedMachine>[] = [
    { title: 'NAME', of: ({ name }) => name, sorts: true },
    { title: 'ADDRESS', of: ({ address, node }) => address || (node?.lan ?? '') },
    { title: 'ID', of: ({ id }) => id, wide: true },
    { title: 'STATE', of: ({ state = '' }) => state },
    { title: 'ROLE', of: ({ node }) => (node?.witness ? 'witness' : (node?.role ?? '')) },
    { title: 'MODEL', of: ({ node }) => node?.report?.hardware.model ?? node?.description ?? '' },
    known('SERIAL', ({ hardware }) => hardware.serial),
    known('MEMORY', ({ hardware }) => `${hardware.memoryGB}GB`),
    { title: 'DISK', of: ({ node }) => node?.disk ?? '' },
    known('RULES', ({ rules }) => rules.join(',')),
    known('OWN FILES', ({ ownFiles }) => ownFiles.map(({ name }) => name).join(',')),
    known('ARCH', ({ hardware }) => hardware.arch, true),
    known('MAC', ({ hardware }) => hardware.macs.join(','), true),
    known('DEVICES', ({ hardware }) => hardware.devices.join(','), true),
    { title: 'MESSAGE', of: ({ message = '' }) => message },
  ]
  return all.filter(({ of, sorts }) => sorts ?? items.some((item) => of(item) !== ''))
}

/** What the owner reads before a disk is erased. */
export function lossText({ name, address }: MachineItem, disks: readonly ErasableDisk[], site = ''): string {
  const lines = disks.map(
    (disk, index) => `  ${disks.length > 1 ? `${index + 1}: ` : ''}${erasableText(disk)}\n`,
  )
  return `To install ${name}${address && ` (${address})`}${site && ` for the site ${site}`}, all data on ${disks.length > 1 ? 'one of these disks' : 'this disk'} must be erased:\n${lines.join('')}`
}
