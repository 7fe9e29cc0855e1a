/** What a power loss leaves of unsynced writes. */
export const losses = [
  /** None of them. */
  'lost',
  /** All of them. */
  'kept',
  /** Only the first or only the second half of each. */
  'first-half',
  'second-half',
  /** Only the first sector of each, or all but the first: a device writes the sectors of one write in any order. */
  'first-sector',
  'all-but-first-sector',
  /** Only the last one, because devices reorder writes. */
  'last-only',
  /** A rename on FAT: both names for the same clusters; an empty new file beside the old; a name without long form. */
  'both-names',
  'empty-name',
  'short-name',
] as const

export type WriteLoss = (typeof losses)[number]

/** A program under test gets this error instead of an answer when the power is gone. */
export class PowerCut extends Error {
  override readonly name = 'PowerCut'
}

/** A device that loses unsynced data with the power. */
export interface PoweredDevice {
  lose(loss: WriteLoss): void
}

/**
 * The power supply of a machine in memory. It counts the operations of all devices. At the chosen one the power fails:
 * after the device has accepted the operation, and before it answers.
 */
export class Power {
  operations = 0
  readonly #cutAt: number | undefined
  readonly #devices: PoweredDevice[] = []
  #isOff = false

  constructor(cutAt?: number) {
    this.#cutAt = cutAt
  }

  connect(device: PoweredDevice): void {
    this.#devices.push(device)
  }

  /** Throws if the power is off. Devices call it at the beginning of each operation. */
  check(): void {
    if (this.#isOff) throw new PowerCut('the power is off')
  }

  /** Counts an accepted operation. Throws if the power fails at this one. */
  tick(): void {
    this.operations++
    if (this.operations !== this.#cutAt) return
    this.#isOff = true
    throw new PowerCut(`the power went at operation ${this.operations}`)
  }

  /** Applies the loss to every device. */
  settle(loss: WriteLoss): void {
    for (const device of this.#devices) device.lose(loss)
  }
}
