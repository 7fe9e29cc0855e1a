import { z } from 'zod'
import type { Patterns } from '../../core/model/patterns.ts'
import { names } from './disks.ts'
import { oneOf, pattern, text } from './fields.ts'

/** A machine must match every key. */
export interface MachineMatch {
  readonly serial?: Patterns | undefined
  readonly model?: Patterns | undefined
  readonly mac?: Patterns | undefined
  readonly device?: Patterns | undefined
  readonly name?: Patterns | undefined
  readonly arch?: string | undefined
  readonly min_memory?: string | undefined
  readonly max_memory?: string | undefined
}

/** Each rule is checked together with the whole file. */
export const machineRulesMax = 256

const memory = (description: string): z.ZodType =>
  pattern(/^\d+(\.\d+)? ?Gi?B?$/, 'a size such as 4GB', description)

export const matchSchema: z.ZodType<MachineMatch> = z.strictObject({
  serial: names('Serial number'),
  model: names('Vendor and model'),
  mac: names('MAC address of any of its cards'),
  device: names('A PCI or USB device, such as `usb:05e0:1200`'),
  name: names("The node's name"),
  arch: oneOf(['amd64', 'arm64'], 'Architecture.'),
  min_memory: memory('Least memory, such as `8GB`.'),
  max_memory: memory('Most memory.'),
}) as z.ZodType<MachineMatch>

/** The other keys of a rule are checked where they take effect. */
export const machinesSchema: z.ZodType = z
  .array(z.looseObject({ name: text('Names the rule in messages.'), match: matchSchema }))
  .max(machineRulesMax)
  .optional()
  .describe(
    'Settings for some of the machines. Each rule has a `match`, and any per-node keys. See [unlike machines](../guides/unlike-machines.md).',
  )
