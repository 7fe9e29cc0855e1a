import { z } from 'zod'
import { flag, oneOf, pattern } from './fields.ts'

const size = (description: string): z.ZodType =>
  pattern(/^\d+(\.\d+)? ?[MGT]i?B?$/, 'a size such as 500GB or 2TiB', description)

export const names = (description: string): z.ZodType =>
  z
    .union([z.string().min(1), z.array(z.string().min(1)).min(1).max(1_024)], {
      error: 'expected a string or a list of strings; put a number in quotes',
    })
    .optional()
    .describe(`${description}, or a list of them. \`*\` matches any text.`)

export const diskSelectorSchema: z.ZodType = z.strictObject({
  kind: oneOf(
    ['nvme', 'ssd', 'hdd', 'usb', 'mmc', 'virtio'],
    'Kind of disk. `ssd` and `hdd` are SATA or SAS.',
  ),
  min_size: size('Smallest size, such as `900GB`.'),
  max_size: size('Largest size.'),
  model: names('Model'),
  serial: names('Serial number'),
  path: names('Path under /dev/disk/by-path or /dev/disk/by-id'),
})

export const dataDisksSchema: z.ZodType = z
  .array(
    z.strictObject({
      name: z
        .string()
        .regex(/^[a-z0-9][a-z0-9-]{0,15}$/, {
          error: 'expected up to 16 lowercase letters, digits and dashes',
        })
        .describe('Name of the disk. A machine remembers its disk by this name.'),
      mount: z.string().describe('Where it is mounted, such as `/var/lib/longhorn`.'),
      disk: diskSelectorSchema.optional().describe('Selects the disk. Default: the only other disk.'),
      optional: flag('A machine that has never had such a disk runs k3s without it.', false),
    }),
  )
  .max(64)
  .optional()
  .describe(
    'Disks for data, each with `name`, `mount`, `disk` and `optional`. See [disks](../guides/disks.md).',
  )
