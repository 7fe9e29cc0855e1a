import type { MemberRecord } from './member.ts'

// What a node's record shows of its machine, under keys of `specKeys`: every release reads these and passes them on.

type Keys = MemberRecord['specKeys']

/** From the worst to the best. `unfit` is too slow for etcd, and `failing` is the disk's own verdict. */
export const diskClasses = ['failing', 'unfit', 'slow', 'fast'] as const
export type DiskClass = (typeof diskClasses)[number]

/** An empty text shows nothing, and a key that is left out stays as it is. */
export interface ShownMachine {
  readonly disk?: DiskClass
  /** For a person who looks for it: model, serial number and location. */
  readonly box?: string
  readonly serial?: string
  /** A digest of the names of all rules under `machines:`, a space, and the numbers of those that match, in hex bits. */
  readonly rules?: string
}

/** A value of `specKeys`. */
const lengthMax = 256

export function withMachine(specKeys: Keys, { disk, ...texts }: ShownMachine): Keys {
  const changed = { ...texts, ...(disk && { disk: disk === 'fast' ? '' : disk }) }
  const others = Object.entries(specKeys).filter(([key]) => !(key in changed))
  const shown = Object.entries(changed).flatMap(([key, text]) =>
    text ? [[key, text.slice(0, lengthMax).toWellFormed()] as const] : [],
  )
  return Object.fromEntries([...others, ...shown])
}

/** A node that shows no class, such as one of 0.5.0, counts as fast. */
export function diskClassOf({ specKeys }: Pick<MemberRecord, 'specKeys'>): DiskClass {
  return diskClasses.find((each) => each === specKeys['disk']) ?? 'fast'
}
