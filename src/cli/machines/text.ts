import type { MachineItem } from '../../client/connect/machines.ts'
import type { ErasableDisk } from '../../core/model/installer.ts'
import { erasableText } from '../../core/model/installer.ts'
import type { Column } from '../../terminal/table.ts'

export const machineColumns: readonly Column<MachineItem>[] = [
  { title: 'NAME', of: ({ name }) => name, sorts: true },
  { title: 'ADDRESS', of: ({ address }) => address },
  { title: 'ID', of: ({ id }) => id, wide: true },
  { title: 'STATE', of: ({ state }) => state },
  { title: 'MESSAGE', of: ({ message }) => message },
]

/** What the owner reads before a disk is erased. */
export function lossText({ name, address }: MachineItem, disks: readonly ErasableDisk[], site = ''): string {
  const lines = disks.map(
    (disk, index) => `  ${disks.length > 1 ? `${index + 1}: ` : ''}${erasableText(disk)}\n`,
  )
  return `To install ${name}${address && ` (${address})`}${site && ` for the site ${site}`}, all data on ${disks.length > 1 ? 'one of these disks' : 'this disk'} must be erased:\n${lines.join('')}`
}
